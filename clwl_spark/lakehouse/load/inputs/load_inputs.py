"""Read the input files of a load, on the driver or the executors, and sort out what is new."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final

import structlog

from clwl_spark.lakehouse.load.inputs.executor_files import read_on_executors, why_driver_is_needed
from clwl_spark.lakehouse.load.inputs.fetched_files import FetchedFiles
from clwl_spark.lakehouse.load.inputs.record_sources import RecordSources, SourceFile, on_disk
from clwl_spark.lakehouse.load.loaded.contents import STANDARD_INPUT_NAME, LoadedContents, NewPart
from clwl_spark.lakehouse.load.model import FileOptions, LoadFile, LoadWarning
from clwl_spark.lakehouse.load.read.file_reading import read_file
from clwl_spark.lakehouse.load.source_tables.catalog_tables import read_catalog_table
from clwl_spark.lakehouse.load.source_tables.delta_tables import read_delta_folder
from clwl_spark.lakehouse.load.tabular.containers import PlainFile, Unpacker
from clwl_spark.lakehouse.load.tabular.file_table import LoadReject
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.logs import OnProgress
from clwl_spark.mq.read.records import PassedOver
from clwl_spark.mq.text import limits
from clwl_spark.spark.conf import capabilities
from clwl_spark.spark.filesystem.store_inputs import StoreFile, in_threads
from clwl_spark.tables import MESSAGES

_FILES_PER_PROGRESS: Final = 16


@dataclass(slots=True)
class Inputs:
    """The files of a load, sorted by what is new in them.

    Attributes:
        files: files with new content.
        passed: files that are skipped, or whose only new content is an incomplete record.
        known: files that are already loaded, or equal an earlier file of this load.
        unchanged: the hashes of those that are already loaded.
        keeps_copies: a file counts although it equals an earlier one of this load.
    """

    files: list[LoadFile] = field(default_factory=list)
    passed: list[PassedOver] = field(default_factory=list)
    known: list[PlainFile] = field(default_factory=list)
    unchanged: list[LoadFile] = field(default_factory=list)
    keeps_copies: bool = False
    _contents: set[str] = field(default_factory=set)
    _series_puts: int = 0

    @property
    def in_memory(self) -> list[LoadFile]:
        """The files and tables whose rows the driver holds, as Arrow tables."""
        return [file for file in self.files if not file.frames]

    @property
    def large(self) -> list[LoadFile]:
        """The catalog tables whose rows stay on Spark's executors."""
        return [file for file in self.files if file.frames and not file.remote]

    @property
    def remote(self) -> list[LoadFile]:
        """The files whose rows stay on Spark's executors."""
        return [file for file in self.files if file.remote]

    @property
    def usable(self) -> list[LoadFile]:
        return [file for file in self.files if file.is_usable]

    @property
    def rejects(self) -> list[LoadReject]:
        return [reject for file in self.files for reject in file.rejects]

    @property
    def warnings(self) -> list[LoadWarning]:
        return [warning for file in self.files for warning in file.warnings]

    def add(self, source: PlainFile, file: LoadFile | None) -> None:
        """List an input file as new, incomplete or already loaded. An unchanged table is None.

        Raises:
            LimitError: the series of all files together have too many puts.
        """
        if file is None:
            self.known.append(source)
        elif file.is_loaded:
            self.known.append(source)
            self.unchanged.append(file)
        elif file.has_nothing_new:
            why = (
                "the only new content is an incomplete record. Load the file again when it has "
                "been written completely"
            )
            self.passed.append(PassedOver(file.name, why))
        # Empty files all have the same bytes, but do not count as copies of each other.
        elif file.size and file.part.content in self._contents:
            self.known.append(source)
        else:
            self._add_new(source, file)

    def _add_new(self, source: PlainFile, file: LoadFile) -> None:
        self.files.append(file)
        if not self.keeps_copies:  # Remember the hash, to find later copies.
            self._contents.add(file.part.content)
        self._series_puts += file.series_puts
        if self._series_puts > limits.SERIES_TOTAL_PUTS:
            raise limits.LimitError(
                f"{source.name}: rows with a count column stand for many puts each, and together "
                f"they exceed the limit of {limits.SERIES_TOTAL_PUTS:,} puts in one load. Lower "
                "the counts, or load the files separately"
            )


@dataclass
class InputReader:
    """Reads the files of one load into `inputs`.

    Attributes:
        folder: for downloads and the members of archives; the caller removes it.
    """

    lake: Lake
    loaded: LoadedContents
    fetched: FetchedFiles
    folder: Path
    options: FileOptions
    inputs: Inputs = field(default_factory=Inputs)
    _source_of: dict[int, SourceFile] = field(default_factory=dict)

    def read(self, sources: RecordSources, on_progress: OnProgress) -> None:
        """Read what is not loaded yet from each file and table."""
        self.inputs.passed += sources.passed
        has_standard_input = sources.text is not None
        total = len(sources.files) + len(sources.delta_tables) + int(has_standard_input)
        on_progress("reading", 0, total)
        ready = self._read_without_driver(sources)
        # This is done in parallel, so that `on_disk` later finds the copies.
        objects = [source for source in sources.objects if source not in ready]
        in_threads(lambda source: on_disk(source, self.folder), objects)

        unpacker = Unpacker(self.folder, self.options.fields, self.inputs.passed)
        for done, source in enumerate(sources.files):
            if done and done % _FILES_PER_PROGRESS == 0:
                on_progress("reading", done, total)
            self._add_source(source, ready, unpacker)
        if sources.text is not None:
            standard_input = PlainFile(STANDARD_INPUT_NAME, self.folder / "input")
            standard_input.path.write_bytes(sources.text)
            self._add_members(unpacker, standard_input)
        for location in sources.delta_tables:
            table = read_delta_folder(self.lake, location, self.loaded, self.options)
            # A table has no local file to read again, so its path is a placeholder.
            self.inputs.add(PlainFile(str(location), Path()), table)
        # List each file that could not be unpacked, without content, to report its reject.
        for reject in unpacker.rejects:
            file = LoadFile(reject.file, NewPart(0, reject.file), 0, rejects=[reject])
            self.inputs.files.append(file)
        on_progress("reading", total, total)
        for name in self.options.tables:
            table = read_catalog_table(self.lake, name, self.loaded, self.options)
            self.inputs.add(PlainFile(name, Path()), table)

    def move_to_driver_if_needed(self) -> None:
        """Read the executors' files again here, if their puts must be compared with others."""
        if not self.inputs.remote:
            return
        if any(file.rows.get(MESSAGES.name) for file in self.inputs.files):
            reason = "their puts are numbered together with those of a file that the driver read"
        else:
            reason = why_driver_is_needed(self.lake, self.inputs.remote)
        if not reason:
            return
        structlog.get_logger().info("files read on driver", reason=reason)
        unpacker = Unpacker(self.folder, self.options.fields)
        for index, file in enumerate(self.inputs.files):
            if file.remote:
                source = self._source_of[file.remote.position]
                (member,) = unpacker.files_in(*on_disk(source, self.folder))
                reread = read_file(member, index, self.loaded, self.options)
                # The executors had taken these two steps as well.
                reread.apply_bounds(self.options.bounds)
                reread.find_times()
                self.inputs.files[index] = reread

    def _read_without_driver(self, sources: RecordSources) -> dict[SourceFile, list[LoadFile]]:
        """Return the files that the driver need not read, by their source.

        Those are the objects in a store that are already loaded, and the files that the executors
        read.
        """
        ready: dict[SourceFile, list[LoadFile]] = {}
        for stored in sources.objects:
            members = self.fetched.loaded_members(stored, self.loaded, self.options.bounds.name)
            if members:
                ready[stored] = members
        # Only Spark (`runs_jobs`) has executors. A seed asks for synthetic puts, which the driver
        # numbers together with those of the files.
        if capabilities(self.lake.spark).runs_jobs and self.options.seed is None:
            unread = [source for source in sources.files if source not in ready]
            files = read_on_executors(self.lake.spark, unread, self.loaded, self.options)
            for source, file in files.items():
                ready[source] = [file]
                if file.remote:
                    self._source_of[file.remote.position] = source
        return ready

    def _add_source(
        self, source: SourceFile, ready: Mapping[SourceFile, list[LoadFile]], unpacker: Unpacker
    ) -> None:
        """Add a file or archive to `inputs`, and read it unless it is `ready`."""
        if source in ready:
            files = ready[source]
            for file in files:
                self.inputs.add(PlainFile(file.name, Path()), file)
        else:
            files = self._add_members(unpacker, on_disk(source, self.folder))
        # Remember an object's hashes, so that a later load need not download it.
        if isinstance(source, StoreFile):
            self.fetched.note(source, files)

    def _add_members(self, unpacker: Unpacker, outer: PlainFile) -> list[LoadFile]:
        """Read a file, or each file in an archive, and add it to `inputs`.

        Return the files whose hashes the caller may remember, to avoid downloading the archive
        again. That is none if a member was rejected or skipped, because the remembered list would
        lack it.
        """
        left_out_before = len(unpacker.rejects) + len(unpacker.passed)
        files = []
        for member in unpacker.files_in(*outer):
            file = read_file(member, len(self.inputs.files), self.loaded, self.options)
            self.inputs.add(member, file)
            files.append(file)
        return files if len(unpacker.rejects) + len(unpacker.passed) == left_out_before else []
