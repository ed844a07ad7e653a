"""Load files of puts and MQ's records into the lake, each content once.

A load first reads and checks all input without writing (`_read_and_check`). It then appends the new
rows (`_store`). It never replaces a stored put: that is what `feeds` is for.

Source: CONTRACT, `clwl load`.
"""

import tempfile
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Final

import pyarrow as pa

from clwl_spark.errors import first_names
from clwl_spark.lakehouse.load.compare.changed_values import note_changed_values
from clwl_spark.lakehouse.load.compare.lost_columns import note_lost_columns
from clwl_spark.lakehouse.load.compare.multiplied import note_multiplied
from clwl_spark.lakehouse.load.compare.overlap import skip_repeats
from clwl_spark.lakehouse.load.compare.problems import FileVersion, Problems
from clwl_spark.lakehouse.load.compare.unclear_puts import describe_unclear_puts
from clwl_spark.lakehouse.load.inputs.fetched_files import FetchedFiles
from clwl_spark.lakehouse.load.inputs.load_inputs import InputReader, Inputs
from clwl_spark.lakehouse.load.inputs.record_sources import (
    NothingLoadedError,
    RecordSources,
    find_record_sources,
)
from clwl_spark.lakehouse.load.kept.columns import (
    changed_types,
    require_fields,
    store_types,
    why_not_kept,
    with_stored_types,
)
from clwl_spark.lakehouse.load.linking.handles import store_opens
from clwl_spark.lakehouse.load.linking.link import LinkCounts, link_files
from clwl_spark.lakehouse.load.linking.stored import Corrections
from clwl_spark.lakehouse.load.loaded.contents import LoadedContents, NewPart, read_loaded_contents
from clwl_spark.lakehouse.load.loaded.numbering import (
    NumberedPuts,
    assign_put_seq,
    mark_late,
    prefix_restarted_rows,
    read_last_puts,
)
from clwl_spark.lakehouse.load.model import (
    OF_UNITS,
    WHEN_WHOLE,
    CountedFrame,
    FileOptions,
    LoadFile,
    LoadWarning,
    earlier_loads_of,
)
from clwl_spark.lakehouse.load.read.completion import Completion
from clwl_spark.lakehouse.load.read.file_reading import read_file
from clwl_spark.lakehouse.load.read.put_tables import duplicate_warning, warn_of_duplicate_put_seq
from clwl_spark.lakehouse.load.read.record_files import (
    TraceNotes,
    add_earlier_opens,
    add_traced_puts,
    link_routes,
    note_repeated_hours,
    read_record_files,
    skip_repeated_spans,
)
from clwl_spark.lakehouse.load.records.counters import (
    ReadingCounts,
    resolve_duplicate_counts,
    sum_accounting_counts,
)
from clwl_spark.lakehouse.load.remote_puts import puts_of
from clwl_spark.lakehouse.load.source_tables.delta_tables import read_delta_folder
from clwl_spark.lakehouse.load.spool import releasing_pages
from clwl_spark.lakehouse.load.summary import LoadSummary
from clwl_spark.lakehouse.load.tabular.containers import PlainFile, Unpacker
from clwl_spark.lakehouse.load.tabular.file_table import LoadReject
from clwl_spark.lakehouse.load.write.earlier_closes import apply_earlier_closes, with_earlier_closes
from clwl_spark.lakehouse.load.write.frames import (
    NewPuts,
    PutSurvey,
    prepare_new_puts,
    shared_numbers,
    survey_senders,
)
from clwl_spark.lakehouse.load.write.writing import (
    LOADED_TABLES,
    DatedRejects,
    SyntheticPuts,
    add_counts_from_readings,
    assign_load_ids,
    finish_killed_loads,
    synthesize_new_puts,
    with_load_id,
    write_load,
)
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.logs import OnProgress, ignore_progress
from clwl_spark.mq.read.records import PassedOver
from clwl_spark.mq.text.lists import other_than
from clwl_spark.routing.intake.numbering import has_distinct_put_seq
from clwl_spark.spark.conf import tuned_for
from clwl_spark.spark.filesystem.locations import Location
from clwl_spark.tables import MESSAGES, OBSERVED_COUNTS, OBSERVED_ROUTES, REPEATED_PUTS, loading
from clwl_spark.tables import columns as c
from clwl_spark.tables.loading import LOAD_REJECTS

_REJECTS_IN_ERROR: Final = 3
_COUNTED: Final = other_than(LOADED_TABLES, REPEATED_PUTS.name, *OF_UNITS)


@dataclass(frozen=True, slots=True)
class _CheckedInput:
    """The checked input of a load.

    Attributes:
        versions: the files that can correct one of the `problems`.
        kept_types: the kept columns that the load adds to the lake, or widens.
        surveys: of the puts of each of the `_groups_on_executors`, by its first load ID.
    """

    loaded: LoadedContents
    inputs: Inputs
    records: "_Records"
    problems: Problems
    versions: Sequence[FileVersion]
    fetched: FetchedFiles
    kept_types: Mapping[str, str]
    surveys: Mapping[str, PutSurvey]


@releasing_pages()
def load(
    lake: Lake, paths: Sequence[Location], options: FileOptions, on_progress: OnProgress
) -> LoadSummary:
    """Parse files of puts, traces, events or statistics, and store what is new in Delta tables.

    Args:
        paths: files and folders. Folders are read recursively, without hidden files.

    Raises:
        IngestError: a path does not exist, or there are no files.
        NothingLoadedError: nothing is usable, `strict` found a reject, or puts may repeat those of
            an earlier load; the lake is unchanged.
        UsageError: a mapped or kept field does not exist.
        LimitError: a file exceeds a limit; the lake is unchanged.
    """
    options = replace(options, kept=with_stored_types(lake, options.kept))
    # Having no files is an error, unless the load has other work to do.
    has_other_work = options.seed is not None or options.tables
    sources = RecordSources() if has_other_work and not paths else find_record_sources(paths)
    with tempfile.TemporaryDirectory(prefix="clwl-load-") as scratch:
        checked = _read_and_check(lake, sources, Path(scratch), options, on_progress)
    if options.dry_run:
        return _store(lake, checked, options, on_progress)

    # The problems are stored before the rows, so that a kill cannot hide them.
    checked.problems.add(checked.inputs.files, has_known_files=bool(checked.inputs.known))
    summary = _store(lake, checked, options, on_progress)
    # An earlier load may have been killed after it wrote its rows, but before it linked them.
    if checked.loaded.has_unfinished:
        finish_killed_loads(lake)
    checked.problems.settle(checked.versions)
    if options.keep_repeated:  # The user confirms that the puts in doubt are all real.
        for file in checked.inputs.unchanged:
            checked.problems.delete(checked.problems.overlaps_of(file.part.earlier_loads))
    # Store the hashes of the files from object stores, so that they are not downloaded again.
    checked.fetched.write()
    return replace(summary, empty_folders=sources.empty_folders)


def _read_and_check(
    lake: Lake, sources: RecordSources, folder: Path, options: FileOptions, on_progress: OnProgress
) -> _CheckedInput:
    """Read what is new in the files and tables, and raise unless it can be loaded.

    `folder` is for downloads and unpacked archives.
    """
    loaded = read_loaded_contents(lake)
    problems = Problems.read(lake)
    fetched = FetchedFiles(lake)
    reader = InputReader(lake, loaded, fetched, folder, options)
    reader.read(sources, on_progress)
    inputs = reader.inputs
    notes, opens = _parse_records(lake, inputs, options, on_progress)
    reader.move_to_driver_if_needed()
    records = _deduplicate(lake, inputs.in_memory, options, notes, opens)
    # A file can correct a stored problem even if it was loaded before. The new files are added
    # below.
    versions = problems.loaded_versions(inputs.unchanged)
    # The checks need every input's load ID and period, which the large tables do not have yet.
    assign_load_ids(inputs.large)
    surveys = {}
    for table in inputs.large:
        puts = table.frames[MESSAGES.name]
        with tuned_for(lake.spark, puts.num_rows):
            survey = survey_senders(puts.frame)
            if not survey.needs_numbers:
                table.has_distinct_put_seq = has_distinct_put_seq(puts.frame)
        surveys[table.load_id] = survey
        table.times = survey.times
    if inputs.remote:
        surveys[inputs.remote[0].load_id] = survey_senders(puts_of(inputs.remote))

    usable = inputs.usable
    if inputs.files and not usable:
        _skip_unusable_or_raise(inputs, problems, options)
    if options.strict:
        check_strictly(inputs)
    unclear = "" if options.keep_repeated else describe_unclear_puts(lake, usable)
    if unclear:
        raise NothingLoadedError(unclear)
    note_multiplied(usable, options)
    surveyed = {load_id: survey.half_hours for load_id, survey in surveys.items()}
    note_lost_columns(lake, usable, surveyed, options)
    versions += map(FileVersion.of, usable)
    kept_types = check_kept_columns(lake, usable, options)
    return _CheckedInput(loaded, inputs, records, problems, versions, fetched, kept_types, surveys)


def _skip_unusable_or_raise(inputs: Inputs, problems: Problems, options: FileOptions) -> None:
    """Fail a load in which no new file is usable, unless those files are only left over.

    For example, a folder has a good file and a damaged one, and its load succeeds. If the folder is
    loaded again, only the damaged file is new. The retry must succeed too, so that file is moved
    from `inputs.files` to `inputs.known`.
    """
    is_retry = bool(inputs.known) and all(map(problems.is_left_from_success, inputs.files))
    if options.strict or not is_retry:
        # The nightly job records the failure, so that the day's results show that input is missing.
        if options.is_daily:
            problems.add(inputs.files, has_known_files=bool(inputs.known))
        raise _nothing_usable(inputs)
    inputs.known += [PlainFile(file.name, Path()) for file in inputs.files]
    inputs.files = []


def check_kept_columns(
    lake: Lake, files: Sequence[LoadFile], options: FileOptions
) -> dict[str, str]:
    """Return the types of the kept columns that these files add to the lake, or widen.

    Raise if a requested column is in none of the files, or cannot be stored.
    """
    tables = [file for file in files if file.fields]
    # A JSON file has no header, so without any rows it would seem to lack every field.
    if any(file.counts for file in tables):
        kept_types: dict[str, str] = {}
        unused_fields: list[str] = []
        for file in tables:
            kept_types.update(file.kept_types)
            unused_fields += file.unused
        require_fields(options.kept, kept_types, unused_fields)
    types_by_file = [(file.name, file.kept_types) for file in tables]
    return changed_types(lake, options.kept, types_by_file)


def _warn_of_columns_not_kept(
    checked: _CheckedInput, options: FileOptions
) -> Iterator[LoadWarning]:
    """Yield a warning if the user asks to keep a column, but no new table supplies it.

    A warning needs a file name, so it gets that of the first input.
    """
    inputs: list[PlainFile | LoadFile] = [*checked.inputs.known, *checked.inputs.files]
    why = why_not_kept([column for column in options.kept if column.name not in checked.kept_types])
    if why and inputs:
        yield LoadWarning(inputs[0].name, 0, why)


def _store(
    lake: Lake, checked: _CheckedInput, options: FileOptions, on_progress: OnProgress
) -> LoadSummary:
    """Number and write the new rows, unless it is a dry run."""
    inputs = checked.inputs
    rejects = DatedRejects.of(inputs.rejects, inputs.files)
    value_warnings = _note_changed_values_of(lake, inputs.in_memory, options)
    new = _prepare_rows(lake, inputs.in_memory, checked.loaded, options)
    if not options.dry_run:
        store_types(lake, options.kept, checked.kept_types)
    is_written = new.has_rows and not options.dry_run
    if is_written:
        # The new records can change the links and the open options of stored puts.
        checked.records.correct_lake(lake, new.messages.rows)
        on_progress("writing", 0, 1)
        mark_late(lake, new.messages.late_times)
        write_load(lake, new.files, new.tables, rejects, new.synthetic, new.from_counters.split)
        on_progress("writing", 1, 1)

    warnings = (
        *_warn_of_columns_not_kept(checked, options),
        *inputs.warnings,
        *value_warnings,
        *warn_of_duplicate_put_seq(new.files, new.messages.restarted),
    )
    summary = _summarize(lake, checked, new, warnings, is_written=is_written)

    for group in _groups_on_executors(inputs):
        on_progress("writing", 0, 1)
        # The first write stores the rejects of all inputs.
        # `summary.loads` lists the files that have been written so far.
        is_first = not (new.has_rows or summary.loads)
        unwritten = rejects if is_first else DatedRejects((), {})
        new_puts = _prepare_large(lake, group, checked.surveys[group[0].load_id], options)
        warnings = (*summary.warnings, *_check_large(lake, group, new_puts, options))
        if not options.dry_run:
            mark_late(lake, new_puts.late_times)
            # A file's `frames` has only the tables that a killed attempt has not written already.
            tables = {name: new_puts.tables[name] for file in group for name in file.frames}
            write_load(lake, group, tables, unwritten)
        summary = replace(summary, written=not options.dry_run, warnings=warnings)
        summary = _with_large_counts(summary, group, new_puts)
        on_progress("writing", 1, 1)
    return summary


def _note_changed_values_of(
    lake: Lake, files: Sequence[LoadFile], options: FileOptions
) -> list[LoadWarning]:
    warnings: list[LoadWarning] = []
    for file in files:
        warnings += note_changed_values(lake, file, options.kept_types)
    return warnings


def _groups_on_executors(inputs: Inputs) -> list[Sequence[LoadFile]]:
    """Return the inputs that Spark holds, in groups that are each written as one DataFrame.

    The files that the executors read share a DataFrame, and so form one group. Each large catalog
    table is a group by itself.
    """
    tables = [[table] for table in inputs.large if table.has_valid_content]
    return list(filter(None, [inputs.remote, *tables]))


def _summarize(
    lake: Lake,
    checked: _CheckedInput,
    new: "_NewRows",
    warnings: tuple[LoadWarning, ...],
    *,
    is_written: bool,
) -> LoadSummary:
    inputs = checked.inputs
    known_names = [file.name for file in inputs.known]
    times = pa.compute.min_max(new.messages.rows[c.PUT_TIME]).as_py()
    return LoadSummary(
        files=sum(not file.is_blank for file in inputs.files),
        known=len(known_names),
        known_files=known_names,
        set_aside=_count_earlier_rejects(lake, known_names),
        rows={table: new.tables[table].num_rows for table in _COUNTED if table in new.tables},
        rejects=tuple(inputs.rejects),
        passed=(*inputs.passed, *_files_without_rows(new.files)),
        first=times["min"],
        last=times["max"],
        guessed=new.messages.guessed,
        late=new.messages.late,
        trace=checked.records.notes,
        links=checked.records.links,
        not_synthesized=new.synthetic.why_none,
        synthetic=new.synthetic.puts.num_rows,
        read_once=new.from_counters.read_once,
        restarted=new.from_counters.restarted,
        written=is_written,
        warnings=warnings,
        reused=new.messages.reused,
        renumbered=new.messages.restarted,
        loads={file.name: file.load_id for file in new.files if file.has_valid_content},
    ).with_files(inputs.files)


def _check_large(
    lake: Lake, files: Sequence[LoadFile], new: NewPuts, options: FileOptions
) -> list[LoadWarning]:
    """Count the executors' puts by file, and warn of duplicate numbers and changed values."""
    duplicate_warnings = _check_given_put_seq(files[0], new)
    _count_by_file(files, new)
    # The files share one frame of repeats, so checking the first that has any checks them all.
    with_repeats = [file for file in files if file.repeated]
    return [*_note_changed_values_of(lake, with_repeats[:1], options), *duplicate_warnings]


def _prepare_large(
    lake: Lake, files: Sequence[LoadFile], survey: PutSurvey, options: FileOptions
) -> NewPuts:
    """Separate the executors' puts that the lake already has, and give the others their put_seq."""
    first_file = files[0]
    puts = puts_of(files) if first_file.remote else first_file.frames[MESSAGES.name].frame
    puts = with_earlier_closes(lake, first_file, puts)
    # The rows of several files already have their own load IDs.
    load_id = first_file.load_id if len(files) == 1 else ""
    return prepare_new_puts(
        lake,
        puts,
        survey,
        load_id,
        keep_repeated=options.keep_repeated,
        earlier_loads=earlier_loads_of(files),
    )


def _check_given_put_seq(file: LoadFile, new: NewPuts) -> list[LoadWarning]:
    """Return warnings about the put_seq values that occur twice in a large catalog table.

    If the table has its own put_seq, this also sets `file.has_put_seq`, so that `loads` records
    that clwl did not number it.
    """
    # A `remote` file needs no check: if it had duplicate numbers, the driver would have read it
    # instead. `numbered` counts the puts that came with a put_seq.
    if file.remote or not new.survey.numbered:
        return []
    file.has_put_seq = True
    if file.has_distinct_put_seq:
        return []
    puts = new.tables[MESSAGES.name]
    with tuned_for(puts.frame.sparkSession, puts.num_rows):
        shared = shared_numbers(puts.frame)
    return [
        duplicate_warning(file.name, 0, qmgr, put_seq, count)
        for qmgr, put_seq, count in shared
        if qmgr not in new.renumbered
    ]


def _with_large_counts(
    summary: LoadSummary, files: Sequence[LoadFile], new: NewPuts
) -> LoadSummary:
    times = list(filter(None, (summary.first, summary.last, *(new.survey.times or ()))))
    added = sum(file.counts.get(MESSAGES.name, 0) for file in files)
    skipped = sum(file.repeated + file.loaded_before for file in files)
    return replace(
        summary,
        rows={**summary.rows, MESSAGES.name: summary.rows[MESSAGES.name] + added},
        first=min(times, default=None),
        last=max(times, default=None),
        guessed=summary.guessed + new.guessed,
        late=summary.late + new.late,
        trace=replace(summary.trace, repeated=summary.trace.repeated + skipped),
        reused=summary.reused + new.reused,
        renumbered=sorted({*summary.renumbered, *new.renumbered}),
        loads={**summary.loads, **{file.name: file.load_id for file in files}},
    )


def _count_by_file(files: Sequence[LoadFile], new: NewPuts) -> None:
    """Give each file its numbers of new and of repeated puts, and the DataFrames to write.

    The files share the DataFrames in `new`, but the table `loads` needs row counts for each file.
    The results are stored in `file.frames` and `file.repeated`.
    """
    repeats_by_load = {files[0].load_id: new.count(REPEATED_PUTS.name)}
    if len(files) > 1 and REPEATED_PUTS.name in new.tables:
        by_load = new.tables[REPEATED_PUTS.name].frame.groupBy(loading.LOAD_ID).count()
        repeats_by_load = dict(by_load.collect())
    for file in files:
        file.repeated = repeats_by_load.get(file.load_id, 0)
        counts = {
            REPEATED_PUTS.name: file.repeated,
            MESSAGES.name: file.counts[MESSAGES.name] - file.repeated,
        }
        file.frames = {
            name: CountedFrame(rows.frame, counts[name]) for name, rows in new.tables.items()
        }
        # A killed attempt at this file may have stored some of its rows already.
        file.drop_written_tables()


def read_traffic_files(
    lake: Lake, files: Sequence[PlainFile], options: FileOptions
) -> list[LoadFile]:
    """Parse files and Delta folders of puts, traces, events or statistics, and write nothing.

    This is for analyses of files that are not loaded into a lake. Each file is read whole.
    """
    inputs = Inputs()
    nothing_loaded = LoadedContents()
    with tempfile.TemporaryDirectory(prefix="clwl-load-") as folder:
        unpacker = Unpacker(Path(folder), options.fields, inputs.passed)
        for source in files:
            if source.path.is_dir():
                inputs.add(source, read_delta_folder(lake, source.path, nothing_loaded, options))
                continue
            for member in unpacker.files_in(source.name, source.path):
                inputs.add(member, read_file(member, len(inputs.files), nothing_loaded, options))
        # `_parse_records` searches the `known` files for the MQOPENs of earlier loads. Here those
        # files are only copies of other inputs, so they are left out.
        notes, opens = _parse_records(lake, replace(inputs, known=[]), options, ignore_progress)
        _deduplicate(lake, inputs.files, options, notes, opens)
    # A file that could not be unpacked is returned without rows.
    unreadable = [LoadFile(reject.file, NewPart(0, reject.file), 0) for reject in unpacker.rejects]
    return [*inputs.files, *unreadable]


@dataclass(frozen=True, slots=True)
class _NewRows:
    """The rows that a load will write.

    Attributes:
        tables: the rows by table, including derived counts and synthetic puts.
    """

    files: Sequence[LoadFile]
    tables: Mapping[str, pa.Table]
    synthetic: SyntheticPuts
    from_counters: ReadingCounts
    messages: NumberedPuts

    @property
    def has_rows(self) -> bool:
        return bool(self.files or self.synthetic.counts)


def _prepare_rows(
    lake: Lake, files: Sequence[LoadFile], loaded: LoadedContents, options: FileOptions
) -> _NewRows:
    """Compute the table rows that `clwl load` will store, without writing.

    That includes generating messages from MQ's statistics, and assigning put_seq.
    """
    tables, from_counters = add_counts_from_readings(lake, _concat_rows_by_table(files))
    if OBSERVED_COUNTS.name in tables:
        # Only the appended part of these files was read, so their counts add to their stored ones.
        # If a load with other time bounds (`earlier`) has read that part, they are not added again.
        grown_files = {file.name for file in files if file.part.start and not file.part.earlier}
        tables[OBSERVED_COUNTS.name] = resolve_duplicate_counts(
            lake, tables[OBSERVED_COUNTS.name], grown_files
        )
    synthetic = synthesize_new_puts(lake, tables, loaded, options, from_counters.split)
    generated = with_load_id(synthetic.puts, synthetic.load_id)
    no_messages = MESSAGES.arrow(MESSAGES.names).empty_table()
    messages = _number_messages(lake, [tables.get(MESSAGES.name, no_messages), generated])
    tables[MESSAGES.name] = messages.rows
    # `messages.put_seq` has the numbers of all files' messages, one file after the other.
    first_message = 0
    for file in files:
        if MESSAGES.name in file.rows:
            link_routes(file, messages.put_seq, first_message)
            first_message += file.rows[MESSAGES.name].num_rows
    if OBSERVED_ROUTES.name in tables:
        tables[OBSERVED_ROUTES.name] = _concat_rows_by_table(files)[OBSERVED_ROUTES.name]
    return _NewRows(files, tables, synthetic, from_counters, messages)


@dataclass(frozen=True, slots=True)
class _Records:
    """The counts that a load reports about MQ's records, and what these change in the lake."""

    notes: TraceNotes
    links: LinkCounts
    corrections: Corrections | None
    opens: pa.Table

    def correct_lake(self, lake: Lake, pending: pa.Table) -> None:
        """Store the corrections to earlier loads' rows, and the handles that are still open.

        Call this before the `pending` messages are written, so that a retry after a kill makes the
        same changes.
        """
        if self.corrections is not None:
            self.corrections.write(lake, pending)
        store_opens(lake, self.opens)


def _parse_records(
    lake: Lake, inputs: Inputs, options: FileOptions, on_progress: OnProgress
) -> tuple[TraceNotes, pa.Table]:
    """Parse MQ's traces, events and statistics into each file's rows, and apply the time bounds.

    Return counts for the summary, and rows for `open_handles`.
    """
    files = inputs.files
    # An object that was not fetched again has no path, but `open_handles` has its MQOPENs.
    loaded_paths = [file.path for file in inputs.known if file.path.is_file()]
    # The operations are the MQI calls of all traces. They become puts only in `add_traced_puts`.
    operations = read_record_files(files, on_progress)
    operations = add_earlier_opens(operations, loaded_paths, options.reading)
    repeated_spans = skip_repeated_spans(lake, files, options.bounds)
    # A span may not show which queue manager a reply was addressed to, so the snapshots are used to
    # fill that in.
    completion = Completion(lake)
    for file in files:
        completion.address_replies(file)
    notes, opens = add_traced_puts(lake, files, operations)
    note_repeated_hours(files, operations, options.reading.zone)
    for file in inputs.in_memory:
        if OBSERVED_COUNTS.name in file.rows:
            file.rows[OBSERVED_COUNTS.name] = sum_accounting_counts(file.rows[OBSERVED_COUNTS.name])
        file.apply_bounds(options.bounds)
        file.find_times()
    # This also adds the applications' failed puts to each file's messages.
    unexplained_failures = sum(map(completion.add_refused_puts, files))
    notes = replace(notes, repeated=notes.repeated + repeated_spans, failed=unexplained_failures)
    return notes, opens


def _deduplicate(
    lake: Lake, files: Sequence[LoadFile], options: FileOptions, notes: TraceNotes, opens: pa.Table
) -> _Records:
    """Skip the puts that are already loaded, and give each file its load ID.

    This also links each put of a receiving channel to the application's put that caused it, and
    applies the MQCLOSEs of earlier files. Nothing is written.
    """
    repeats = 0 if options.keep_repeated else skip_repeats(lake, files)
    links, corrections = link_files(lake, files)
    for file in files:
        file.drop_written_tables()
    assign_load_ids(files)
    apply_earlier_closes(lake, files)
    repeated = notes.repeated + repeats + sum(file.loaded_before for file in files)
    return _Records(replace(notes, repeated=repeated), links, corrections, opens)


def _files_without_rows(files: Sequence[LoadFile]) -> Iterator[PassedOver]:
    """Yield a note for each file that is valid, but has only records that clwl does not store.

    An example is a trace without any put. The note tells the user why the file added nothing.
    """
    for file in files:
        # The tables OF_UNITS have commits, backouts and uncommitted puts. Rows there count only if
        # they show a backout.
        has_rows_that_matter = (
            name not in OF_UNITS or pa.compute.any(rows[loading.IS_BACKED_OUT]).as_py()
            for name, rows in file.rows.items()
        )
        if file.needless and not any(has_rows_that_matter):
            kinds = ", ".join(f"{count} x {kind}" for kind, count in file.needless.items())
            yield PassedOver(file.name, f"nothing to load; the file contains only {kinds}")


def _count_earlier_rejects(lake: Lake, files: Sequence[str]) -> int:
    """Count the records that were rejected when these files were loaded before.

    The summary reports them, because skipping a loaded file would otherwise hide its errors. A last
    record that was only incomplete does not count: it was loaded since, or will be when the file
    grows.
    """
    if not files:
        return 0
    reasons = lake.in_memory(LOAD_REJECTS.name, loading.FILE, files, names=[c.REASON])[c.REASON]
    return sum(not str(reason).endswith(WHEN_WHOLE) for reason in reasons.to_pylist())


def _first_rejects(rejects: Sequence[LoadReject]) -> str:
    first = rejects[:_REJECTS_IN_ERROR]
    return "; ".join(f"{reject.place}: {reject.reason}" for reject in first)


def _nothing_usable(inputs: Inputs) -> NothingLoadedError:
    why = _first_rejects(inputs.rejects)
    if all(file.is_empty for file in inputs.files):
        names = first_names([file.name for file in inputs.files])
        why = f"no rows found in {names}: empty, or only a header"
    return NothingLoadedError(
        f"no usable records in {len(inputs.files)} file(s) ({why}). Load a table "
        "of puts (CSV, JSON, Parquet, Arrow or Excel), or MQ traces, events or statistics"
    )


def check_strictly(inputs: Inputs) -> None:
    """Raise if a record or a value was dropped."""
    rejects = inputs.rejects
    if rejects:
        raise NothingLoadedError(
            f"{len(rejects)} record(s) were rejected ({_first_rejects(rejects)}). Nothing was "
            "written: correct them, or load without --strict to skip them"
        )
    for warning in inputs.warnings:
        if warning.is_loss:
            raise NothingLoadedError(
                f"{warning.file}:{warning.line}: {warning.message}. Nothing was written because of "
                "--strict: correct the file, or load without --strict"
            )


def _number_messages(lake: Lake, messages: Sequence[pa.Table]) -> NumberedPuts:
    rows = pa.concat_tables(messages)
    qmgrs = sorted(set(rows[c.QMGR].unique().to_pylist()))
    # If every message has a put_seq, the stored puts with lower numbers need not be read.
    lowest = None if rows[c.PUT_SEQ].null_count else pa.compute.min(rows[c.PUT_SEQ]).as_py()
    last_puts = read_last_puts(lake, qmgrs, lowest)
    # If a queue manager's own numbers restart, they get the put's minute as a prefix.
    rows, restarts = prefix_restarted_rows(lake, rows, last_puts)
    numbered = assign_put_seq(rows, last_puts)
    late_times = [*numbered.late_times, *restarts.late_times]
    return replace(numbered, restarted=sorted(restarts.plain), late_times=late_times)


def _concat_rows_by_table(files: Sequence[LoadFile]) -> dict[str, pa.Table]:
    parts: dict[str, list[pa.Table]] = {}
    for file in files:
        for name, rows in file.rows.items():
            parts.setdefault(name, []).append(rows)
    return {name: pa.concat_tables(tables) for name, tables in parts.items()}
