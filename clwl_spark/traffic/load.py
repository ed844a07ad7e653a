"""Load files of puts and MQ's records into the lake, each content once.

Source: CONTRACT, `clwl load`.
"""

import tempfile
from codecs import BOM_UTF8
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from mmap import mmap
from pathlib import Path
from typing import Final

import pyarrow as pa

from clwl_spark.errors import InputError, first_names
from clwl_spark.logs import OnProgress, ignore_progress
from clwl_spark.mq.read.records import MAX_REJECT_TEXT, PassedOver
from clwl_spark.mq.traffic.read import Bytes, RejectedRecord, complete_records_size
from clwl_spark.pipeline.events.timelines import EVENT_TABLES, adopt_earlier_events
from clwl_spark.snapshots.input_files import NoFilesError, Sources, find_sources
from clwl_spark.store.lake import Lake
from clwl_spark.tables import MESSAGES, OBSERVED_COUNTS, OBSERVED_ROUTES, REPEATED_PUTS
from clwl_spark.tables import columns as c
from clwl_spark.tables import loading as t
from clwl_spark.tables.loading import LOAD_REJECTS
from clwl_spark.tables.timestamps import from_epoch_micros
from clwl_spark.text import limits
from clwl_spark.text.encoding import decode, encoding_from_content, is_binary
from clwl_spark.text.limits import LimitError, check_line_length
from clwl_spark.traffic.catalog_tables import read_catalog_table
from clwl_spark.traffic.completion import Completion
from clwl_spark.traffic.delta_tables import read_delta_folder, separate_delta_tables
from clwl_spark.traffic.frames import prepare_new_puts, shared_numbers, survey_senders
from clwl_spark.traffic.identity import identifying_bytes
from clwl_spark.traffic.ledger import (
    STANDARD_INPUT_NAME,
    LoadedContents,
    NewPart,
    read_loaded_contents,
)
from clwl_spark.traffic.linking.handles import store_opens
from clwl_spark.traffic.linking.link import LinkCounts, link_files
from clwl_spark.traffic.linking.stored import Corrections
from clwl_spark.traffic.model import QUOTED_VALUE, WHEN_WHOLE, FileOptions, LoadFile, LoadWarning
from clwl_spark.traffic.numbering import (
    NumberedPuts,
    assign_put_seq,
    mark_late,
    prefix_restarted_rows,
    read_last_puts,
)
from clwl_spark.traffic.overlap import skip_repeats
from clwl_spark.traffic.problems import FileVersion, Problems
from clwl_spark.traffic.put_tables import (
    add_table_puts,
    duplicate_warning,
    warn_of_duplicate_put_seq,
)
from clwl_spark.traffic.record_files import (
    TraceNotes,
    add_earlier_opens,
    add_traced_puts,
    link_routes,
    read_record_files,
    skip_repeated_spans,
)
from clwl_spark.traffic.records.counters import (
    ReadingCounts,
    resolve_duplicate_counts,
    sum_accounting_counts,
)
from clwl_spark.traffic.records.parts import (
    HEAD_BYTES,
    FilePart,
    read_or_map,
    split_into_parts,
)
from clwl_spark.traffic.rewrites import compare_with_loads
from clwl_spark.traffic.spool import releasing_pages
from clwl_spark.traffic.summary import LoadSummary
from clwl_spark.traffic.tabular.containers import PlainFile, Unpacker
from clwl_spark.traffic.tabular.file_table import (
    LoadReject,
    TableLimitError,
    UnreadableFileError,
    replace_surrogates,
)
from clwl_spark.traffic.tabular.formats import (
    can_grow,
    count_line_feeds,
    is_text,
    read_appended_rows,
    read_file_table,
    start_of_line,
)
from clwl_spark.traffic.timeline import Timeline, TimelineSummary
from clwl_spark.traffic.unload import unload
from clwl_spark.traffic.writing import (
    LOADED_TABLES,
    SyntheticPuts,
    add_counts_from_readings,
    assign_load_ids,
    finish_killed_loads,
    synthesize_new_puts,
    with_load_id,
    write_load,
)

_STILL_WRITTEN: Final = "if the file is still being written, load it again later"


def read_new_content(
    data: Bytes, index: int, source: PlainFile, loaded: LoadedContents, options: FileOptions
) -> LoadFile | None:
    """Read the part of an input file that is not loaded yet; None if all of it is.

    A table of puts is read at once. MQ's records are only divided into parts, which are read later
    with those of the other files; `index` is the file's position among these.

    Raises:
        LimitError: the file exceeds a limit.
    """
    head, original = data[:HEAD_BYTES], data
    data, has_records = identifying_bytes(data)
    if is_text(head):
        check_line_length(data, source.name)
    if has_records:
        file = _split_record_file(index, source, data, loaded, options)
    else:
        file = _read_put_table(source.name, data, original, loaded, options)
        file.rejects = [x if x.line else _add_encoding_hint(x, head) for x in file.rejects]
    file.is_blank = len(original) == len(head) and not head.removeprefix(BOM_UTF8).strip()
    is_loaded = file.has_nothing_new and file.size == len(data)
    return None if is_loaded else file


def _add_encoding_hint(reject: LoadReject, head: bytes) -> LoadReject:
    """Explain in a reject that the file is EBCDIC or binary, if its first bytes suggest so."""
    page = encoding_from_content(head) or ""
    if page.startswith("cp"):
        why = (
            f"; the file was read as EBCDIC {page}. If it uses another code page, such as "
            "IBM-273, convert it to UTF-8 with iconv"
        )
        return replace(reject, reason=reject.reason + why)
    if is_text(head) and is_binary(decode(head)):
        return replace(
            reject,
            reason="the file is binary, not text. If it contains SMF records, "
            "convert it with mqsmfcsv first",
        )
    return reject


def _read_put_table(
    name: str, data: Bytes, original: Bytes, loaded: LoadedContents, options: FileOptions
) -> LoadFile:
    """Read the puts that are not loaded yet from a CSV, JSON, Parquet or Arrow file.

    `data` is hashed to identify the file, and `original` is the file before conversion to UTF-8.
    """
    grows = can_grow(data)
    file = LoadFile(name, loaded.part(data, grows=grows, bounds=options.bounds.name), len(data))
    if file.has_nothing_new:
        return file
    start, cut_line = file.part.start, 0
    try:
        table = (
            read_appended_rows(data, start, options.fields)
            if start
            else read_file_table(original, options.fields)
        )
        add_table_puts(file, table, options)
        cut_line = table.cut_line
    except TableLimitError as error:
        raise LimitError(f"{name}:{error.line}: {error}") from error
    except UnreadableFileError as error:
        file.rejects.append(LoadReject(name, error.line, "", str(error)))
        if error.line:
            return file
    if grows and file.rejects and (cut_line or data[-1:] != b"\n"):
        _defer_incomplete_record(file, data, cut_line, loaded, options.bounds.name)
    file.drop_written_tables()
    return file


def _defer_incomplete_record(
    file: LoadFile, data: Bytes, cut_line: int, loaded: LoadedContents, bounds: str
) -> None:
    """Mark a file as loaded only up to its cut-off last record, so a later load rereads that."""
    end = 1 + count_line_feeds(data, 0, start_of_line(data, 0))
    last = min(cut_line or end, end)
    whole = start_of_line(data, end - last)
    lines = {x.line for x in file.rejects}
    is_alone = whole == file.part.start and 0 in lines
    # A line of JSON may hold puts that are loaded as well as the reject.
    if whole < file.part.start or file.last_line >= last or not (last in lines or is_alone):
        return
    file.size = whole
    part = loaded.part(data, grows=True, size=whole, bounds=bounds)
    file.part = replace(part, start=file.part.start)
    file.rejects = [
        replace(x, reason=f"{x.reason}; {_STILL_WRITTEN}; {WHEN_WHOLE}")
        if x.line in (0, last)
        else x
        for x in file.rejects
    ]


def _split_record_file(
    index: int, source: PlainFile, data: Bytes, loaded: LoadedContents, options: FileOptions
) -> LoadFile:
    """Split a file of MQ traces, events or statistics into byte ranges for parsing later.

    An incomplete last record is rejected, and does not count as loaded.
    """
    size = complete_records_size(data)
    file = LoadFile(
        source.name, loaded.part(data, grows=True, size=size, bounds=options.bounds.name), size
    )
    if size < len(data) and not file.has_nothing_new:
        line = count_line_feeds(data, 0, size) + 1
        text = data[size : size + MAX_REJECT_TEXT].decode(errors="replace").split("\n", 1)[0]
        file.add_rejects(
            [
                RejectedRecord(
                    line,
                    text,
                    f"the last record is incomplete, so load the file again later; {WHEN_WHOLE}",
                )
            ]
        )
    start = file.part.start
    if not file.has_nothing_new:
        in_memory = None if isinstance(data, mmap) else data[: len(data)]
        how = options.reading
        whole = FilePart(
            index, source.path.absolute(), file.name, start, size, 1, False, how, in_memory
        )
        file.parts = [*split_into_parts(data, whole)]
    return file


_REJECTS_IN_ERROR: Final = 3
_NO_SOURCES: Final = Sources((), "")
_COUNTED: Final = tuple(x for x in LOADED_TABLES if x != REPEATED_PUTS.name)
_FILES_PER_PROGRESS: Final = 16


class NothingLoadedError(InputError):
    """No file has a usable record, or `strict` found a reject. The lake is unchanged."""


class NoRecordFilesError(NothingLoadedError, NoFilesError):
    """The folders are empty."""


@dataclass(frozen=True, slots=True)
class _Reading:
    """The checked input of a load.

    Attributes:
        versions: the files that can correct one of the `problems`.
    """

    loaded: LoadedContents
    inputs: "_Inputs"
    records: "_Records"
    problems: Problems
    versions: Sequence[FileVersion]


@releasing_pages()
def load(
    lake: Lake,
    paths: Sequence[Path],
    options: FileOptions,
    on_progress: OnProgress,
    timeline: Timeline | None = None,
) -> LoadSummary:
    """Parse files of puts, traces, events or statistics, and store what is new in Delta tables.

    Args:
        paths: files and folders. Folders are read recursively, without hidden files.
        timeline: a series of snapshots to extend with the events; None = create no snapshots.

    Raises:
        IngestError: a path does not exist, or there are no files.
        NothingLoadedError: nothing is usable, or `strict` found a reject; the lake is unchanged.
        UsageError: a mapped field does not exist.
        LimitError: a file exceeds a limit; the lake is unchanged.
    """
    needs_files = options.seed is None and timeline is None and not options.tables
    sources = _find_record_files(paths) if paths or needs_files else _NO_SOURCES
    reading = _read_and_check(lake, sources, options, on_progress, timeline)
    if options.dry_run:
        return _store(lake, reading, options, on_progress, timeline)

    rewritten = [file for file in reading.inputs.files if file.replaces]
    replaced = {file.name: unload(lake, file.replaces).removed for file in rewritten}
    if replaced:  # The files were compared with rows that are gone now.
        reading = _read_and_check(lake, sources, options, on_progress, timeline)
    reading.problems.add(reading.inputs.files, has_known_files=bool(reading.inputs.known))
    summary = _store(lake, reading, options, on_progress, timeline)
    if reading.loaded.has_unfinished:
        finish_killed_loads(lake)
    reading.problems.settle(reading.versions)
    return replace(summary, replaced=replaced)


def _find_record_files(paths: Sequence[Path]) -> Sources:
    try:
        return find_sources(paths)
    except NoFilesError as error:
        raise NoRecordFilesError(
            f"no files in {', '.join(map(str, paths))}: the folder is empty, or has only hidden, "
            "marker or temporary files. Check the export of the puts or MQ's records"
        ) from error


def _read_and_check(
    lake: Lake,
    sources: Sources,
    options: FileOptions,
    on_progress: OnProgress,
    timeline: Timeline | None,
) -> _Reading:
    """Read what is new in the files and tables, and raise unless it can be loaded."""
    loaded = read_loaded_contents(lake)
    problems = Problems.read(lake)
    with tempfile.TemporaryDirectory(prefix="clwl-load-") as folder:
        inputs = _read_inputs(loaded, sources, Path(folder), options, on_progress)
        for name in options.tables:
            inputs.add(
                PlainFile(name, Path()), read_catalog_table(lake.spark, name, loaded, options)
            )
        records = _read_and_deduplicate(lake, inputs.in_memory, inputs.known, options, on_progress)
        versions = problems.loaded_versions(inputs.known, loaded)
    assign_load_ids(inputs.large)
    for table in inputs.large:
        table.find_times()
    if timeline is not None:
        timeline.reject_unusable_events(inputs.in_memory)
    if options.redact:
        for file in inputs.files:
            _redact(file)

    usable = [file for file in inputs.files if file.is_usable]
    if inputs.files and not usable:
        is_retry = bool(inputs.known) and all(map(problems.is_left_from_success, inputs.files))
        if options.strict or not is_retry:
            if options.is_daily:
                problems.add(inputs.files, has_known_files=bool(inputs.known))
            raise _nothing_usable(inputs)
        # A retry must end as its first attempt did.
        inputs.known += [PlainFile(file.name, Path()) for file in inputs.files]
        inputs.files = []
    if options.strict:
        _check_strictly(inputs)
    versions += [FileVersion(file.name, file.part, file.times) for file in usable]
    return _Reading(loaded, inputs, records, problems, versions)


def _store(
    lake: Lake,
    reading: _Reading,
    options: FileOptions,
    on_progress: OnProgress,
    timeline: Timeline | None,
) -> LoadSummary:
    """Number and write the new rows, unless it is a dry run."""
    inputs = reading.inputs
    records = reading.records
    files = inputs.in_memory
    rejects = inputs.rejects
    skipped = [file.name for file in inputs.known]
    new = _prepare_rows(lake, files, reading.loaded, options, timeline)
    is_written = new.has_changes and not options.dry_run
    if is_written:
        records.correct_lake(lake, new.messages.rows)
        _write_rows_and_snapshots(lake, new, rejects, timeline, on_progress)
    times = pa.compute.min_max(new.messages.rows[c.PUT_TIME]).as_py()
    summary = LoadSummary(
        files=len(inputs.files),
        known=len(skipped),
        set_aside=_count_earlier_rejects(lake, skipped),
        rows={x: new.tables[x].num_rows for x in _COUNTED if x in new.tables},
        rejects=tuple(rejects),
        passed=(*inputs.passed, *_files_without_rows(files)),
        mappings={x.name: x.fields for x in inputs.files if x.fields},
        first=times["min"],
        last=times["max"],
        guessed=new.messages.guessed,
        late=new.messages.late,
        trace=records.notes,
        links=records.links,
        not_synthesized=new.derived.why_none,
        synthetic=new.derived.puts.num_rows,
        outside=sum(x.outside for x in inputs.files),
        read_once=new.from_counters.read_once,
        restarted=new.from_counters.restarted,
        written=is_written,
        timeline=new.grown,
        unused={x.name: x.unused for x in inputs.files if x.unused},
        warnings=(*inputs.warnings, *warn_of_duplicate_put_seq(files, new.messages.restarted)),
        reused=new.messages.reused,
        renumbered=new.messages.restarted,
        loads={x.name: x.load_id for x in files if x.has_valid_content},
    )
    for table in (x for x in inputs.large if x.has_valid_content):
        on_progress("writing", 0, 1)
        is_first = not (new.has_rows or summary.loads)
        summary = _load_large(lake, table, rejects if is_first else (), options, summary)
        on_progress("writing", 1, 1)
    return summary


def _load_large(
    lake: Lake,
    file: LoadFile,
    rejects: Sequence[LoadReject],
    options: FileOptions,
    summary: LoadSummary,
) -> LoadSummary:
    """Write the messages from a large catalog table with Spark; return the updated `summary`."""
    puts = file.frames[MESSAGES.name].frame
    new = prepare_new_puts(
        lake, puts, survey_senders(puts), file.load_id,
        keep_repeated=options.keep_repeated, earlier_loads=file.part.earlier_loads,
    )  # fmt: skip
    file.frames, file.repeated = dict(new.tables), new.count(REPEATED_PUTS.name)
    file.has_put_seq = any(x.numbered for x in new.senders)
    shared = shared_numbers(new.tables[MESSAGES.name].frame) if file.has_put_seq else []
    file.drop_written_tables()
    if not options.dry_run:
        if new.late_times:
            mark_late(lake, new.late_times)
        write_load(lake, [file], file.frames, rejects)
    times = [from_epoch_micros(y) for x in new.senders for y in (x.first, x.last) if y is not None]
    times += filter(None, (summary.first, summary.last))
    duplicates = (duplicate_warning(file.name, 0, *x) for x in shared if x[0] not in new.renumbered)
    messages = summary.rows[MESSAGES.name] + file.counts.get(MESSAGES.name, 0)
    return replace(
        summary,
        rows={**summary.rows, MESSAGES.name: messages},
        first=min(times, default=None),
        last=max(times, default=None),
        guessed=summary.guessed + new.guessed,
        late=summary.late + new.late,
        trace=replace(
            summary.trace, repeated=summary.trace.repeated + file.repeated + file.loaded_before
        ),
        written=not options.dry_run,
        warnings=(*summary.warnings, *duplicates),
        reused=summary.reused + new.reused,
        renumbered=sorted({*summary.renumbered, *new.renumbered}),
        loads={**summary.loads, file.name: file.load_id},
    )


def read_traffic_files(
    lake: Lake, files: Sequence[PlainFile], options: FileOptions
) -> list[LoadFile]:
    """Parse files and Delta folders of puts, traces, events or statistics, and write nothing."""
    inputs, loaded = _Inputs(), LoadedContents()
    with tempfile.TemporaryDirectory(prefix="clwl-load-") as folder:
        unpacking = Unpacker(Path(folder), options.fields, inputs.passed)
        for outer in files:
            if outer.path.is_dir():
                inputs.add(outer, read_delta_folder(outer.path, loaded, options))
                continue
            for x in unpacking.files_in(*outer):
                inputs.add(
                    x, read_new_content(read_or_map(x.path), len(inputs.files), x, loaded, options)
                )
        _read_and_deduplicate(lake, inputs.files, (), options, ignore_progress)
    return [*inputs.files, *(LoadFile(x.file, NewPart(0, x.file), 0) for x in unpacking.rejects)]


@dataclass(frozen=True, slots=True)
class _NewRows:
    """The rows and snapshots that a load will write.

    Attributes:
        tables: the rows by table, including derived counts and synthetic puts.
        grown: the snapshots to add; None = no timeline was requested.
    """

    files: Sequence[LoadFile]
    tables: Mapping[str, pa.Table]
    derived: SyntheticPuts
    from_counters: ReadingCounts
    messages: NumberedPuts
    grown: TimelineSummary | None

    @property
    def has_rows(self) -> bool:
        """Whether this `clwl load` has any new file or generated messages to store."""
        return bool(self.files or self.derived.counts)

    @property
    def has_changes(self) -> bool:
        """Whether the load has rows or topology snapshots to write."""
        return self.has_rows or (self.grown is not None and self.grown.snapshots > 0)


def _prepare_rows(
    lake: Lake,
    files: Sequence[LoadFile],
    loaded: LoadedContents,
    options: FileOptions,
    timeline: Timeline | None,
) -> _NewRows:
    """Compute the table rows and topology snapshots that `clwl load` will store, without writing.

    That includes generating messages from MQ's statistics, and assigning put_seq.
    """
    tables, from_counters = add_counts_from_readings(lake, _concat_rows_by_table(files))
    if OBSERVED_COUNTS.name in tables:
        grown_files = {x.name for x in files if x.part.start and not x.part.earlier}
        tables[OBSERVED_COUNTS.name] = resolve_duplicate_counts(
            lake, tables[OBSERVED_COUNTS.name], grown_files
        )
    synthetic = synthesize_new_puts(lake, tables, loaded, options, from_counters.split)
    generated = with_load_id(synthetic.puts, synthetic.load_id)
    no_messages = MESSAGES.arrow(MESSAGES.names).empty_table()
    messages = _number_messages(lake, [tables.get(MESSAGES.name, no_messages), generated])
    tables[MESSAGES.name] = messages.rows
    _link_observed_routes(files, tables, messages)
    grown = None if timeline is None else timeline.plan_snapshots(tables)
    return _NewRows(files, tables, synthetic, from_counters, messages, grown)


def _write_rows_and_snapshots(
    lake: Lake,
    new: _NewRows,
    rejects: Sequence[LoadReject],
    timeline: Timeline | None,
    on_progress: OnProgress,
) -> None:
    """Write the input files' rows to Delta, then the topology snapshots derived from MQ events."""
    on_progress("writing", 0, 1)
    if new.messages.late_times:
        mark_late(lake, new.messages.late_times)
    if timeline is not None or any(new.tables.get(x) for x in EVENT_TABLES):
        adopt_earlier_events(lake)
    if new.has_rows:
        write_load(lake, new.files, new.tables, rejects, new.derived, new.from_counters.split)
    if timeline is not None:
        timeline.write_snapshots()
    on_progress("writing", 1, 1)


@dataclass(frozen=True, slots=True)
class _Records:
    """The counts that a load reports about MQ's records, and what these change in the lake."""

    notes: TraceNotes
    links: LinkCounts
    corrections: Corrections | None
    opens: pa.Table | None

    def correct_lake(self, lake: Lake, pending: pa.Table) -> None:
        """Write the changes before the `pending` messages, so that a retry makes them too."""
        if self.corrections is not None:
            self.corrections.write(lake, pending)
        if self.opens is not None:
            store_opens(lake, self.opens)


def _read_and_deduplicate(
    lake: Lake,
    files: Sequence[LoadFile],
    already_loaded: Sequence[PlainFile],
    options: FileOptions,
    on_progress: OnProgress,
) -> _Records:
    """Parse MQ's traces, events and statistics into each file's rows, and drop unwanted rows.

    Those are duplicates, and rows outside --since and --until. Each file also gets its load ID.
    Return counts for the summary, and the changes that linking makes to stored rows.
    """
    earlier = [x.path for x in already_loaded if x.path.is_file()]
    operations = add_earlier_opens(read_record_files(files, on_progress), earlier, options.reading)
    spans = skip_repeated_spans(lake, files, options.bounds)
    completion = Completion(lake)
    for file in files:
        completion.address_replies(file)
    notes, opens = add_traced_puts(lake, files, operations)
    for file in files:
        if OBSERVED_COUNTS.name in file.rows:
            file.rows[OBSERVED_COUNTS.name] = sum_accounting_counts(file.rows[OBSERVED_COUNTS.name])
        file.apply_bounds(options.bounds)
        file.find_times()
    failed = sum(map(completion.add_refused_puts, files))
    repeats = 0
    if not options.keep_repeated:
        repeats = compare_with_loads(lake, files, options) + skip_repeats(lake, files)
    links, corrections = link_files(lake, files)
    for file in files:
        file.drop_written_tables()
    assign_load_ids(files)
    repeated = notes.repeated + spans + repeats + sum(x.loaded_before for x in files)
    return _Records(replace(notes, repeated=repeated, failed=failed), links, corrections, opens)


def _files_without_rows(files: Sequence[LoadFile]) -> Iterator[PassedOver]:
    for file in files:
        if file.needless and not any(file.rows):
            yield PassedOver(file.name, _explain_no_rows(file))


def _redact(file: LoadFile) -> None:
    """Remove the text of a file's rejected records, and the values that messages quote."""
    file.rejects = [
        replace(reject, text="", reason=QUOTED_VALUE.sub("'...'", reject.reason))
        for reject in file.rejects
    ]
    file.warnings = [
        replace(warning, message=QUOTED_VALUE.sub("'...'", warning.message))
        for warning in file.warnings
    ]


def _count_earlier_rejects(lake: Lake, files: Sequence[str]) -> int:
    """Count the records that were rejected when these files were loaded before.

    Incomplete last records do not count: they were loaded since, or will be when the file grows.
    """
    if not files or not lake.exists(LOAD_REJECTS.name):
        return 0
    reasons = lake.in_memory(LOAD_REJECTS.name, t.FILE, files, names=[c.REASON])[c.REASON]
    return sum(not str(x).endswith(WHEN_WHOLE) for x in reasons.to_pylist())


@dataclass(slots=True)
class _Inputs:
    """The files of a load, sorted by what is new in them.

    Attributes:
        files: files with new content.
        passed: files that are skipped, or whose only new content is an incomplete record.
        known: files that are already loaded, or equal an earlier file of this load.
    """

    files: list[LoadFile] = field(default_factory=list)
    passed: list[PassedOver] = field(default_factory=list)
    known: list[PlainFile] = field(default_factory=list)
    _contents: set[str] = field(default_factory=set)
    _series_puts: int = 0

    @property
    def in_memory(self) -> list[LoadFile]:
        return [file for file in self.files if not file.frames]

    @property
    def large(self) -> list[LoadFile]:
        """The tables whose rows stay on Spark's executors."""
        return [file for file in self.files if file.frames]

    @property
    def rejects(self) -> list[LoadReject]:
        return [reject for file in self.files for reject in file.rejects]

    @property
    def warnings(self) -> list[LoadWarning]:
        return [warning for file in self.files for warning in file.warnings]

    def add(self, source: PlainFile, file: LoadFile | None) -> None:
        """List an input file as new, incomplete or already loaded (if `file` is None).

        Raises:
            LimitError: the series of all files together have too many puts.
        """
        if file is not None and file.has_nothing_new:
            why = (
                "the only new content is an incomplete record. Load the file again when it has "
                "been written completely"
            )
            self.passed.append(PassedOver(file.name, why))
        elif file is None or (file.size and file.part.content in self._contents):
            self.known.append(source)
        else:
            self.files.append(file)
            self._contents.add(file.part.content)
            self._series_puts += file.series_puts
        if self._series_puts > limits.SERIES_TOTAL_PUTS:
            raise limits.LimitError(
                f"{source.name}: rows with a count column stand for many puts each, and together "
                f"they exceed the limit of {limits.SERIES_TOTAL_PUTS:,} puts in one load. Lower "
                "the counts, or load the files separately"
            )


def _read_inputs(
    loaded: LoadedContents,
    sources: Sources,
    folder: Path,
    options: FileOptions,
    on_progress: OnProgress,
) -> _Inputs:
    """Read what is not loaded yet from each input file, unpacking archives into `folder`."""
    inputs = _Inputs(passed=[*sources.passed])
    unpacking = Unpacker(folder, options.fields, inputs.passed)
    paths, tables = separate_delta_tables(sources.files)
    plain = [PlainFile(replace_surrogates(str(x)), x) for x in paths]
    if sources.text is not None:
        plain.append(PlainFile(STANDARD_INPUT_NAME, folder / "input"))
        plain[-1].path.write_bytes(sources.text)
    total = len(plain) + len(tables)
    for done, outer in enumerate(plain):
        if done % _FILES_PER_PROGRESS == 0:
            on_progress("reading", done, total)
        for file in unpacking.files_in(*outer):
            inputs.add(
                file,
                read_new_content(read_or_map(file.path), len(inputs.files), file, loaded, options),
            )
    for path in tables:
        inputs.add(PlainFile(str(path), path), read_delta_folder(path, loaded, options))
    inputs.files += [
        LoadFile(x.file, NewPart(0, x.file), 0, rejects=[x]) for x in unpacking.rejects
    ]
    on_progress("reading", total, total)
    return inputs


def _explain_no_rows(file: LoadFile) -> str:
    """Return a message that lists the kinds of records in a file that produced no row."""
    kinds = ", ".join(f"{count} x {kind}" for kind, count in file.needless.items())
    return f"nothing to load; the file contains only {kinds}"


def _first_rejects(rejects: Sequence[LoadReject]) -> str:
    first = rejects[:_REJECTS_IN_ERROR]
    return "; ".join(f"{reject.file}:{reject.line}: {reject.reason}" for reject in first)


def _nothing_usable(inputs: _Inputs) -> NothingLoadedError:
    why = _first_rejects(inputs.rejects)
    if all(file.is_empty for file in inputs.files):
        names = first_names([file.name for file in inputs.files])
        why = f"no rows found in {names}: empty, or only a header"
    return NothingLoadedError(
        f"no usable records in {len(inputs.files)} file(s) ({why}). Load a table "
        "of puts (CSV, JSON, Parquet, Arrow or Excel), or MQ traces, events or statistics"
    )


def _check_strictly(inputs: _Inputs) -> None:
    """Raise if a record or a value was dropped."""
    rejects = inputs.rejects
    if rejects:
        raise NothingLoadedError(
            f"{len(rejects)} record(s) were rejected ({_first_rejects(rejects)}). Nothing was "
            "written: correct them, or load without --strict to skip them"
        )
    loss = next((warning for warning in inputs.warnings if warning.is_loss), None)
    if loss:
        raise NothingLoadedError(
            f"{loss.file}:{loss.line}: {loss.message}. Nothing was written because of --strict: "
            "correct the file, or load without --strict"
        )


def _number_messages(lake: Lake, messages: Sequence[pa.Table]) -> NumberedPuts:
    """Concatenate Arrow tables of messages, and fill in put_seq after the highest stored one."""
    rows = pa.concat_tables(messages)
    qmgrs = sorted(set(rows[c.QMGR].unique().to_pylist()))
    lowest = None if rows[c.PUT_SEQ].null_count else pa.compute.min(rows[c.PUT_SEQ]).as_py()
    last = read_last_puts(lake, qmgrs, lowest) if qmgrs else {}
    rows, restarts = prefix_restarted_rows(lake, rows, last)
    numbered = assign_put_seq(rows, last)
    late_times = [*numbered.late_times, *restarts.late_times]
    return replace(numbered, restarted=sorted(restarts.plain), late_times=late_times)


def _link_observed_routes(
    files: Sequence[LoadFile], tables: dict[str, pa.Table], messages: NumberedPuts
) -> None:
    """Give each destination seen in activity trace (`observed_routes`) its message's put_seq."""
    first = 0
    for file in files:
        if MESSAGES.name in file.rows:
            link_routes(file, messages.put_seq, first)
            first += file.rows[MESSAGES.name].num_rows
    routes = [x.rows[OBSERVED_ROUTES.name] for x in files if OBSERVED_ROUTES.name in x.rows]
    if routes:
        tables[OBSERVED_ROUTES.name] = pa.concat_tables(routes)


def _concat_rows_by_table(files: Sequence[LoadFile]) -> dict[str, pa.Table]:
    """Concatenate the rows of all input files, by the lake table that they go to."""
    parts: dict[str, list[pa.Table]] = {}
    for file in files:
        for name, rows in file.rows.items():
            parts.setdefault(name, []).append(rows)
    return {name: pa.concat_tables(tables) for name, tables in parts.items()}
