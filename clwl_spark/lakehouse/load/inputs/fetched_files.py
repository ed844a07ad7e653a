"""Keep the table `fetched_files`, so that a loaded file is not downloaded again to hash it.

The table only stores hashes. `loads` still decides what is loaded, so a file is fetched again after
`unload`, or for another period.

An "object" is a file in an object store, and is identified by its URI and version. Its "members"
are the files in it.
"""

from collections.abc import Sequence
from functools import cached_property
from operator import itemgetter

from clwl_spark.lakehouse.load.loaded.contents import LoadedContents
from clwl_spark.lakehouse.load.model import LoadFile
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.rows import Row, group_by
from clwl_spark.snapshots.reading import as_table
from clwl_spark.spark.filesystem.store_inputs import StoreFile
from clwl_spark.tables import FETCHED_FILES
from clwl_spark.tables.loading import BYTES, CONTENT, FILE, OBJECT_VERSION, URI


class FetchedFiles:
    """The hashes of the objects that earlier loads and this one have read."""

    def __init__(self, lake: Lake) -> None:
        self._lake = lake
        self._new: list[Row] = []

    @cached_property
    def _members(self) -> dict[tuple[str, str], list[Row]]:
        stored = self._lake.in_memory(FETCHED_FILES.name).to_pylist()
        return group_by(stored, itemgetter(URI, OBJECT_VERSION))

    def loaded_members(
        self, source: StoreFile, loaded: LoadedContents, bounds: str
    ) -> list[LoadFile]:
        """Return the files in an object without downloading it, if all of them are loaded.

        An archive has several files, and any other object has one. The list is empty if the object
        has to be downloaded.

        `bounds` is --since and --until as text. A file counts as loaded only if it was loaded
        whole, or with the same bounds.
        """
        files = []
        for member in self._members.get((source.uri, source.version), ()):
            size = member[BYTES]
            part = loaded.new_part({size: member[CONTENT]}, bounds)
            files.append(LoadFile(member[FILE], part, size))
        return files if all(file.has_nothing_new for file in files) else []

    def note(self, source: StoreFile, files: Sequence[LoadFile]) -> None:
        """Remember the hashes of the files in a downloaded object, for `write` to store."""
        # Skip an object whose hashes are stored already. Also skip one whose last record is
        # incomplete: its hash leaves that record out, so the object would seem to be fully loaded.
        if (source.uri, source.version) in self._members or any(file.is_cut for file in files):
            return
        object_key = {URI: source.uri, OBJECT_VERSION: source.version}
        self._new += [
            {**object_key, FILE: file.name, CONTENT: file.part.whole, BYTES: file.size}
            for file in files
        ]

    def write(self) -> None:
        """Store the new hashes. Call it last, so that a killed load's retry reads the files."""
        if self._new:
            self._lake.append(FETCHED_FILES.name, as_table(FETCHED_FILES.name, self._new))
