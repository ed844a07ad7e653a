"""Guess the environments of files, such as dev and prod, and keep them out of one snapshot."""

import os
import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from pathlib import PurePath
from typing import Final

from clwl_spark.errors import IngestError
from clwl_spark.mq.read.owners import file_objects
from clwl_spark.mq.read.records import with_subtype
from clwl_spark.mq.read.texts import FileReading
from clwl_spark.rows import without_empty, without_keys
from clwl_spark.snapshots.project import PROJECT_FILE

_STAGE: Final = re.compile(
    r"(?i)(?<![a-z0-9])(?:(?:pre|non)[-_]?prod|dev(?:elopment)?|te?st|qa|sit|uat|perf|sandbox"
    r"|stag(?:e|ing)|stg|prod(?:uction)?|prd)\d*(?![a-z0-9])"
)
_PARENTS: Final = frozenset({"overlays", "environments", "envs", "inventories"})
_SHARED: Final = frozenset({"all", "base", "common", "shared"})


def infer_environments(files: Iterable[str]) -> dict[str, str]:
    """Map files to environments, such as prod, guessed from their paths; {} if fewer than two."""
    paths = {file: PurePath(file) for file in files}
    folders = [path.parent.parts for path in paths.values()]
    common_depth = len(os.path.commonprefix(folders))  # noqa: RUF071
    environments = without_empty(
        {
            file: _environment_of_folders(path.parent.parts, common_depth)
            for file, path in paths.items()
        }
    )
    environments |= _environments_of_names(without_keys(paths, environments))
    return environments if len(set(environments.values())) > 1 else {}


def _environment_of_folders(folders: Sequence[str], common_depth: int) -> str:
    """Return the environment that a file's folders name, below those of all files; else ''."""
    environment = ""
    for depth in range(common_depth, len(folders)):
        folder = folders[depth]
        is_listed_as_environment = depth > 0 and folders[depth - 1].lower() in _PARENTS
        if is_listed_as_environment and folder.lower() not in _SHARED:
            environment = folder
        elif not environment and "." not in folder:  # A folder like QM.TEST is a queue manager's.
            stage = _STAGE.search(folder)
            environment = stage[0].lower() if stage else ""
    return environment


def _environments_of_names(paths: Mapping[str, PurePath]) -> dict[str, str]:
    """Return the environments of the files whose names differ only in a word such as dev.

    10-dev.mqsc and test-queues.mqsc run together, unlike app-dev.mqsc and app-test.mqsc.
    """
    by_pattern: dict[str, dict[str, str]] = {}
    for file, path in paths.items():
        if stage := _STAGE.search(path.stem):
            pattern = str(path.with_name(_STAGE.sub("*", path.name, count=1)))
            by_pattern.setdefault(pattern, {})[file] = stage[0].lower()
    environments: dict[str, str] = {}
    for variants in by_pattern.values():
        if len(variants) > 1:
            environments |= variants
    return environments


def check_one_environment(readings: Sequence[FileReading], environments: Mapping[str, str]) -> None:
    """Raise `IngestError` if two environments have the same queue manager or cluster."""
    first_files: dict[str, str] = {}
    for reading in readings:
        file = reading.source
        if not environments.get(file):
            continue
        for name in _qmgrs_and_clusters(reading):
            first = first_files.setdefault(name, file)
            if environments[first] != environments[file]:
                raise IngestError(
                    f"the environments {environments[first]} and {environments[file]} both "
                    f"have the {name} ({first} and {file}). Specify the files of one "
                    f"environment, or give them the same environment in {PROJECT_FILE}"
                )


def _qmgrs_and_clusters(reading: FileReading) -> Iterator[str]:
    for qmgr in reading.qmgrs:
        yield f"queue manager {qmgr}"
    for receiver in with_subtype(file_objects(reading), "CLUSRCVR"):
        if cluster := receiver.attributes.get("CLUSTER"):
            yield f"cluster {cluster}"
