"""Load files of puts into `messages`, each content once."""

import re
import tempfile
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from mmap import mmap
from pathlib import Path
from typing import Final

import pyarrow as pa

from clwl_spark.errors import InputError
from clwl_spark.logs import OnProgress, ignore_progress
from clwl_spark.mq.read.records import SHOWN_TEXT, PassedOver
from clwl_spark.mq.traffic.read import Bytes, is_recorded, whole_size
from clwl_spark.snapshots.input_files import Sources, sources_of
from clwl_spark.store.lake import Lake
from clwl_spark.tables import MESSAGES, OBSERVED_COUNTS, OBSERVED_ROUTES, REPEATED_PUTS
from clwl_spark.tables import columns as c
from clwl_spark.tables import loading as t
from clwl_spark.tables.loading import LOAD_REJECTS
from clwl_spark.tables.timestamps import moment_at
from clwl_spark.text import limits
from clwl_spark.text.encoding import decode, is_binary, unmarked
from clwl_spark.text.limits import LimitError, check_line_length
from clwl_spark.traffic.frames import new_puts, survey
from clwl_spark.traffic.ledger import LoadedContents, NewPart, known_contents
from clwl_spark.traffic.model import FileOptions, LoadFile, LoadReject, LoadWarning
from clwl_spark.traffic.numbering import (
    NumberedPuts,
    last_of_lake,
    mark_late,
    numbered,
    prefix_rows,
)
from clwl_spark.traffic.overlap import skip_repeats
from clwl_spark.traffic.records.counters import ReadingCounts, added_up, settled
from clwl_spark.traffic.records.parts import HEAD_BYTES, FilePart, as_text, contents, parts_of
from clwl_spark.traffic.records.reader import (
    TraceNotes,
    leave_spans_again,
    link_routes,
    read_records,
    take_traces,
    with_known_opens,
)
from clwl_spark.traffic.records.timeline import Timeline, TimelineSummary
from clwl_spark.traffic.spool import releasing_pages
from clwl_spark.traffic.summary import LoadSummary
from clwl_spark.traffic.tabular.containers import PlainFile, Unpacking
from clwl_spark.traffic.tabular.delta_tables import apart, catalog_table, table_of
from clwl_spark.traffic.tabular.file_table import (
    RefusedPiece,
    TableLimitError,
    UnreadableFileError,
    writable,
)
from clwl_spark.traffic.tabular.formats import (
    can_grow,
    is_text,
    lines_of,
    read_rest,
    read_table,
    start_of_line,
)
from clwl_spark.traffic.tabular.put_tables import duplicate_warning, key_warnings, take_table
from clwl_spark.traffic.writing import (
    WRITTEN,
    DerivedPuts,
    assign_load_ids,
    made_of_counts,
    with_counts,
    with_load_id,
    write_contents,
)

# MERGED new_content:
# One file: what is new in it, and the puts of it where it is a table.
#
# Source: CONTRACT, `clwl load`.


_STILL_WRITTEN: Final = "if the file is still being written, load it again later"
WHEN_WHOLE: Final = "it is taken when it is whole"
"""Ends the reason of a reject that may be completed later. Lakes store it, so keep it."""


def file_with(
    data: Bytes, place: int, source: PlainFile, known: LoadedContents, options: FileOptions
) -> LoadFile | None:
    """Return what is new in a file; None = nothing.

    A table is read. Records are divided into parts, which are read with those of other files.

    Args:
        data: its bytes.
        place: its number in the load.
        source: its name and path.
        known: what the lake has.
        options: how it is read.

    Raises:
        LimitError: it exceeds a limit.
    """
    head, original = data[:HEAD_BYTES], data
    data, has_records = identifying_bytes(data)
    if is_text(head):
        check_line_length(data, source.name)
    if has_records:
        file = _records(place, source, data, known, options)
    else:
        file = _puts(source.name, data, original, known, options)
        file.rejects = [x if x.line else _with_hint(x, head) for x in file.rejects]
    is_known = file.is_waiting and file.size == len(data)
    return None if is_known else file


def identifying_bytes(data: Bytes) -> tuple[Bytes, bool]:
    """Return the bytes whose hash identifies a file, and whether it holds MQ's records."""
    head = data[:HEAD_BYTES]
    has_records = is_text(head) and is_recorded(as_text(data[: 4 * HEAD_BYTES])[:HEAD_BYTES])
    # Lakes store these hashes, so this condition must not change. `unmarked` is also true for
    # most UTF-16 that has a byte order mark.
    is_converted = has_records or (is_text(head) and unmarked(head))
    return (as_text(data) if is_converted else data), has_records


def _with_hint(reject: LoadReject, head: bytes) -> LoadReject:
    """Add what the bytes suggest to the reason why a file is not a table."""
    page = unmarked(head) or ""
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


def _puts(
    name: str, data: Bytes, original: Bytes, known: LoadedContents, options: FileOptions
) -> LoadFile:
    """Read a table. `data` identifies it, and `original` is the file before any conversion."""
    grows = can_grow(data)
    file = LoadFile(name, known.part(data, grows=grows, bounds=options.bounds.name), len(data))
    if file.is_waiting:
        return file
    start, cut_line = file.part.start, 0
    try:
        table = (
            read_rest(data, start, options.fields)
            if start
            else read_table(original, options.fields)
        )
        take_table(file, table, options)
        cut_line = table.cut_line
    except TableLimitError as error:
        raise LimitError(f"{name}:{error.line}: {error}") from error
    except UnreadableFileError as error:
        file.rejects.append(LoadReject(name, error.line, "", str(error)))
        if error.line:
            return file
    if grows and file.rejects and (cut_line or data[-1:] != b"\n"):
        _leave_cut(file, data, cut_line, known, options.bounds.name)
    file.leave_written()
    return file


def _leave_cut(
    file: LoadFile, data: Bytes, cut_line: int, known: LoadedContents, bounds: str
) -> None:
    """Do not count a rejected last record as loaded, because the rest of it may still come."""
    end = 1 + lines_of(data, 0, start_of_line(data, 0))
    last = min(cut_line or end, end)
    whole = start_of_line(data, end - last)
    lines = {x.line for x in file.rejects}
    is_alone = whole == file.part.start and 0 in lines
    # A line of JSON may hold puts that are loaded as well as the reject.
    if whole < file.part.start or file.last_line >= last or not (last in lines or is_alone):
        return
    file.size = whole
    part = known.part(data, grows=True, size=whole, bounds=bounds)
    file.part = replace(part, start=file.part.start)
    file.rejects = [
        replace(x, reason=f"{x.reason}; {_STILL_WRITTEN}; {WHEN_WHOLE}")
        if x.line in (0, last)
        else x
        for x in file.rejects
    ]


def _records(
    place: int, source: PlainFile, data: Bytes, known: LoadedContents, options: FileOptions
) -> LoadFile:
    """What MQ recorded, divided into parts."""
    size = whole_size(data)
    file = LoadFile(
        source.name, known.part(data, grows=True, size=size, bounds=options.bounds.name), size
    )
    if size < len(data) and not file.is_waiting:
        line = lines_of(data, 0, size) + 1
        text = data[size : size + SHOWN_TEXT].decode(errors="replace").split("\n", 1)[0]
        file.refuse(
            [
                RefusedPiece(
                    line,
                    text,
                    f"the last record is incomplete, so load the file again later; {WHEN_WHOLE}",
                )
            ]
        )
    start = file.part.start
    if not file.is_waiting:
        own = None if isinstance(data, mmap) else data[: len(data)]
        how = options.reading
        whole = FilePart(place, source.path.absolute(), file.name, start, size, 1, False, how, own)
        file.parts = [*parts_of(data, whole)]
    return file


# MERGED run:
# Files of puts into the table of messages, each content once.
#
# Source: CONTRACT, `clwl load`.


_SHOWN_REJECTS: Final = 3
_NO_SOURCES: Final = Sources((), "")
_COUNTED: Final = tuple(x for x in WRITTEN if x != REPEATED_PUTS.name)
_TOLD_EVERY: Final = 16
_WORDS: Final = re.compile(r"'[^']*'|\"[^\"]*\"")
"""What a reason cites of a file."""


class NothingLoadedError(InputError):
    """No message in any of the files, or some that cannot be read under `strict`."""


@releasing_pages()
def load(
    lake: Lake,
    paths: Sequence[Path],
    options: FileOptions,
    on_progress: OnProgress,
    line: Timeline | None = None,
) -> LoadSummary:
    """Load files and folders; what the lake has of them already is left out.

    Args:
        lake: where to.
        paths: files, and folders that are read with their subfolders, less hidden files.
        options: how.
        on_progress: told (stage, done, total) as work goes on.
        line: a timeline of the lake that statuses make longer; None = they make none.

    Raises:
        IngestError: a path is not there, or there are no files.
        NothingLoadedError: nothing can be used, or `strict` and a reject; the lake is as it was.
        UsageError: a field that is named is not there.
        LimitError: a file exceeds a limit; the lake is as it was.
    """
    needs_files = options.seed is None and line is None and not options.tables
    sources = sources_of(paths) if paths or needs_files else _NO_SOURCES
    known = known_contents(lake)
    with tempfile.TemporaryDirectory(prefix="clwl-load-") as folder:
        inputs = _inputs(known, sources, Path(folder), options, on_progress)
        for name in options.tables:
            inputs.add(PlainFile(name, Path()), catalog_table(lake.spark, name, known, options))
        everything, skipped = inputs.files, [x.name for x in inputs.known]
        files, large = ([x for x in everything if bool(x.frames) == y] for y in (False, True))
        warnings = [x for one in everything for x in one.warnings]
        notes = _read(lake, files, inputs.known, options, on_progress)
    if line is not None:
        line.judge(files)
    rejects = [_redacted(x, options) for one in everything for x in one.rejects]
    if options.redact:
        warnings = [replace(x, message=_WORDS.sub("'...'", x.message)) for x in warnings]
    _refuse(everything, rejects, warnings, strict=options.strict)
    new = _worked_out(lake, files, known, options, line)
    is_written = new.is_there and not options.dry_run
    if is_written:
        _save(lake, new, rejects, line, on_progress)
    times = pa.compute.min_max(new.messages.rows[c.PUT_TIME]).as_py()
    summary = LoadSummary(
        files=len(everything),
        known=len(skipped),
        set_aside=_set_aside(lake, skipped),
        rows={x: new.tables[x].num_rows for x in _COUNTED if x in new.tables},
        rejects=tuple(rejects),
        passed=(*_passed(sources, files), *inputs.passed),
        mappings={x.name: x.fields for x in everything if x.fields},
        first=times["min"],
        last=times["max"],
        guessed=new.messages.guessed,
        late=new.messages.late,
        trace=notes,
        synthetic=new.derived.puts.num_rows,
        outside=sum(x.outside for x in everything),
        read_once=new.from_counters.alone,
        restarted=new.from_counters.restarted,
        written=is_written,
        timeline=new.grown,
        unused={x.name: x.unused for x in everything if x.unused},
        warnings=(*warnings, *key_warnings(files, new.messages.restarted)),
        reused=new.messages.reused,
        renumbered=new.messages.restarted,
        loads={x.name: x.load_id for x in files if x.is_of_use},
    )
    for table in (x for x in large if x.is_of_use):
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
    """Load a table whose puts stay on the executors, and add its figures to the summary."""
    assign_load_ids([file])
    puts = file.frames[MESSAGES.name].frame
    new = new_puts(
        lake, puts, survey(puts), file.load_id,
        keep_repeated=options.keep_repeated, earlier_loads=file.part.earlier_loads,
    )  # fmt: skip
    file.frames, file.again = dict(new.tables), new.count(REPEATED_PUTS.name)
    file.has_put_seq = any(x.numbered for x in new.senders)
    file.leave_written()
    if not options.dry_run:
        if new.late:
            mark_late(lake, new.late_times)
        write_contents(lake, [file], file.frames, rejects)
    times = [moment_at(y) for x in new.senders for y in (x.first, x.last) if y is not None]
    times += filter(None, (summary.first, summary.last))
    duplicates = (
        duplicate_warning(file.name, 0, x.qmgr, x.duplicate, x.duplicates)
        for x in new.senders
        if x.qmgr and x.duplicate is not None and x.qmgr not in new.renumbered
    )
    messages = summary.rows[MESSAGES.name] + file.counts.get(MESSAGES.name, 0)
    return replace(
        summary,
        rows={**summary.rows, MESSAGES.name: messages},
        first=min(times, default=None),
        last=max(times, default=None),
        guessed=summary.guessed + new.guessed,
        late=summary.late + new.late,
        trace=replace(summary.trace, repeated=summary.trace.repeated + file.again + file.before),
        written=not options.dry_run,
        warnings=(*summary.warnings, *duplicates),
        reused=summary.reused + new.reused,
        renumbered=sorted({*summary.renumbered, *new.renumbered}),
        loads={**summary.loads, file.name: file.load_id},
    )


def read_files(lake: Lake, files: Sequence[PlainFile], options: FileOptions) -> list[LoadFile]:
    """Read files and the folders of Delta tables as `load` does, without writing their rows."""
    inputs, known = _Inputs(), LoadedContents()
    with tempfile.TemporaryDirectory(prefix="clwl-load-") as folder:
        unpacking = Unpacking(Path(folder), options.fields, inputs.passed)
        for outer in files:
            if outer.path.is_dir():
                inputs.add(outer, table_of(outer.path, known, options))
                continue
            for x in unpacking.files_in(*outer):
                inputs.add(x, file_with(contents(x.path), len(inputs.files), x, known, options))
        _read(lake, inputs.files, (), options, ignore_progress)
    return [*inputs.files, *(LoadFile(x.file, NewPart(0, x.file), 0) for x in unpacking.rejects)]


@dataclass(frozen=True, slots=True)
class _NewRows:
    """What is to be written.

    Attributes:
        files: that gave something.
        tables: their rows by table, and those that are made of counts.
        derived: what counts come to.
        from_counters: what two readings of counters come to.
        messages: with the put_seq that they get.
        grown: the line of snapshots; None = there is none to grow.
    """

    files: Sequence[LoadFile]
    tables: Mapping[str, pa.Table]
    derived: DerivedPuts
    from_counters: ReadingCounts
    messages: NumberedPuts
    grown: TimelineSummary | None

    @property
    def has_rows(self) -> bool:
        """Whether a content is loaded."""
        return bool(self.files or self.derived.counts)

    @property
    def is_there(self) -> bool:
        """Whether there is anything."""
        return self.has_rows or (self.grown is not None and self.grown.snapshots > 0)


def _worked_out(
    lake: Lake,
    files: Sequence[LoadFile],
    known: LoadedContents,
    options: FileOptions,
    line: Timeline | None,
) -> _NewRows:
    """What of the files is to be written, and what follows from it."""
    tables, from_counters = with_counts(lake, _rows_by_table(files))
    if OBSERVED_COUNTS.name in tables:
        longer = {x.name for x in files if x.part.start and not x.part.earlier}
        tables[OBSERVED_COUNTS.name] = settled(lake, tables[OBSERVED_COUNTS.name], longer)
    synthetic = made_of_counts(lake, tables, known, options, from_counters.split)
    generated = with_load_id(synthetic.puts, synthetic.load_id)
    ready = _numbered(lake, [tables.get(MESSAGES.name, _no_messages()), generated])
    tables[MESSAGES.name] = ready.rows
    _link(files, tables, ready)
    grown = None if line is None else line.grow(tables)
    return _NewRows(files, tables, synthetic, from_counters, ready, grown)


def _save(
    lake: Lake,
    new: _NewRows,
    rejects: Sequence[LoadReject],
    line: Timeline | None,
    on_progress: OnProgress,
) -> None:
    """Write the rows, then the snapshots that are made of them."""
    on_progress("writing", 0, 1)
    if new.messages.late:
        mark_late(lake, new.messages.late_times)
    if new.has_rows:
        write_contents(lake, new.files, new.tables, rejects, new.derived, new.from_counters.split)
    if line is not None:
        line.write()
    on_progress("writing", 1, 1)


def _read(
    lake: Lake,
    files: Sequence[LoadFile],
    known: Sequence[PlainFile],
    options: FileOptions,
    on_progress: OnProgress,
) -> TraceNotes:
    """Read what the files record, less what is out of bounds or written already."""
    earlier = [x.path for x in known if x.path.is_file()]
    operations = with_known_opens(read_records(files, on_progress), earlier, options.reading)
    spans = leave_spans_again(lake, files, options.bounds)
    notes = take_traces(lake, files, operations)
    for one in files:
        if OBSERVED_COUNTS.name in one.rows:
            one.rows[OBSERVED_COUNTS.name] = added_up(one.rows[OBSERVED_COUNTS.name])
        one.bound(options.bounds)
    repeats = 0 if options.keep_repeated else skip_repeats(lake, files)
    for one in files:
        one.leave_written()
    assign_load_ids(files)
    return replace(notes, repeated=notes.repeated + spans + repeats + sum(x.before for x in files))


def _passed(sources: Sources, files: Sequence[LoadFile]) -> Iterator[PassedOver]:
    """The files that were not read, and those that give no row."""
    yield from sources.passed
    for one in files:
        if one.needless and not any(one.rows):
            yield PassedOver(one.name, _needless(one))


def _redacted(reject: LoadReject, options: FileOptions) -> LoadReject:
    """What of a piece that cannot be used is stored: its words are not, where they are secret."""
    if not options.redact:
        return reject
    return replace(reject, text="", reason=_WORDS.sub("'...'", reject.reason))


def _no_messages() -> pa.Table:
    return MESSAGES.arrow(MESSAGES.names).empty_table()


def _set_aside(lake: Lake, files: Sequence[str]) -> int:
    """How many pieces of files that the lake has were not usable when they were loaded.

    A piece that broke off then has come whole since, or comes with what the file grows by.
    """
    if not files or not lake.exists(LOAD_REJECTS.name):
        return 0
    reasons = lake.in_memory(LOAD_REJECTS.name, t.FILE, files, names=[c.REASON])[c.REASON]
    return sum(not str(x).endswith(WHEN_WHOLE) for x in reasons.to_pylist())


@dataclass(slots=True)
class _Inputs:
    """The files of a load.

    Attributes:
        files: those with something new.
        passed: those that are skipped, or wait for the rest of a record.
        known: those that the lake has already, or that equal an earlier one.
    """

    files: list[LoadFile] = field(default_factory=list)
    passed: list[PassedOver] = field(default_factory=list)
    known: list[PlainFile] = field(default_factory=list)
    _contents: set[str] = field(default_factory=set)
    _series_puts: int = 0

    def add(self, source: PlainFile, file: LoadFile | None) -> None:
        """Add what is new in a file; None = nothing.

        Raises:
            LimitError: the series of all files together have too many puts.
        """
        if file is not None and file.is_waiting:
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


def _inputs(
    known: LoadedContents,
    sources: Sources,
    folder: Path,
    options: FileOptions,
    on_progress: OnProgress,
) -> _Inputs:
    """Read the tables among the sources; archives and workbooks are unpacked into `folder`."""
    inputs = _Inputs()
    unpacking = Unpacking(folder, options.fields, inputs.passed)
    paths, tables = apart(sources.files)
    named = [PlainFile(writable(str(x)), x) for x in paths]
    if sources.text is not None:
        named.append(PlainFile("standard input", folder / "input"))
        named[-1].path.write_bytes(sources.text)
    total = len(named) + len(tables)
    for done, outer in enumerate(named):
        if done % _TOLD_EVERY == 0:
            on_progress("reading", done, total)
        for one in unpacking.files_in(*outer):
            inputs.add(one, file_with(contents(one.path), len(inputs.files), one, known, options))
    for path in tables:
        inputs.add(PlainFile(str(path), path), table_of(path, known, options))
    inputs.files += [
        LoadFile(x.file, NewPart(0, x.file), 0, rejects=[x]) for x in unpacking.rejects
    ]
    on_progress("reading", total, total)
    return inputs


def _needless(file: LoadFile) -> str:
    """What a file of records holds that gives no row."""
    kinds = ", ".join(f"{count} x {kind}" for kind, count in file.needless.items())
    return f"nothing to load; the file contains only {kinds}"


def _refuse(
    files: Sequence[LoadFile],
    rejects: Sequence[LoadReject],
    warnings: Sequence[LoadWarning],
    *,
    strict: bool,
) -> None:
    """Refuse files of which nothing can be used."""
    shown = "; ".join(f"{x.file}:{x.line}: {x.reason}" for x in rejects[:_SHOWN_REJECTS])
    if files and not any(x.is_of_use or x.part.written for x in files):
        raise NothingLoadedError(
            f"no usable records in {len(files)} file(s) ({shown or 'no rows found'}). Load a table "
            "of puts (CSV, JSON, Parquet, Arrow or Excel), or MQ traces, events or statistics"
        )
    if strict and rejects:
        raise NothingLoadedError(
            f"{len(rejects)} record(s) were rejected ({shown}). Nothing was written: correct them, "
            "or load without --strict to skip them"
        )
    if strict and (loss := next((x for x in warnings if x.is_loss), None)):
        raise NothingLoadedError(
            f"{loss.file}:{loss.line}: {loss.message}. Nothing was written because of --strict: "
            "correct the file, or load without --strict"
        )


def _numbered(lake: Lake, messages: Sequence[pa.Table]) -> NumberedPuts:
    """All messages, with the put_seq that they get."""
    rows = pa.concat_tables(messages)
    qmgrs = sorted(set(rows[c.QMGR].unique().to_pylist()))
    lowest = None if rows[c.PUT_SEQ].null_count else pa.compute.min(rows[c.PUT_SEQ]).as_py()
    last = last_of_lake(lake, qmgrs, lowest) if qmgrs else {}
    rows, restarted = prefix_rows(lake, rows, last)
    return replace(numbered(rows, last), restarted=restarted)


def _link(files: Sequence[LoadFile], tables: dict[str, pa.Table], ready: NumberedPuts) -> None:
    """Give the routes of traced messages their put_seq."""
    first = 0
    for one in files:
        if MESSAGES.name in one.rows:
            link_routes(one, ready.put_seq, first)
            first += one.rows[MESSAGES.name].num_rows
    routes = [x.rows[OBSERVED_ROUTES.name] for x in files if OBSERVED_ROUTES.name in x.rows]
    if routes:
        tables[OBSERVED_ROUTES.name] = pa.concat_tables(routes)


def _rows_by_table(files: Sequence[LoadFile]) -> dict[str, pa.Table]:
    """The rows of all files, by table."""
    parts: dict[str, list[pa.Table]] = {}
    for one in files:
        for name, rows in one.rows.items():
            parts.setdefault(name, []).append(rows)
    return {name: pa.concat_tables(tables) for name, tables in parts.items()}
