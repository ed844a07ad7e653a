"""Keep environments apart, and propose a project file for the files that cannot be placed."""

import os
import re
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass
from itertools import combinations
from pathlib import Path, PurePath
from typing import Final

import yaml

from clwl_spark.errors import IngestError
from clwl_spark.mq.read.deployments import is_qmgr_name
from clwl_spark.mq.read.file_names import name_in_channels, objects_of, words_of
from clwl_spark.mq.read.owners import Owners, are_peers, defined_in, other_qmgr_in
from clwl_spark.mq.read.texts import FileReading, read_states
from clwl_spark.snapshots.project import PROJECT_FILE, Project, absolute

_STAGE: Final = re.compile(
    r"(?i)(?<![a-z0-9])(?:(?:pre|non)[-_]?prod|dev(?:elopment)?|te?st|qa|sit|uat|perf|sandbox"
    r"|stag(?:e|ing)|stg|prod(?:uction)?|prd)\d*(?![a-z0-9])"
)
_PARENTS: Final = frozenset({"overlays", "environments", "envs", "inventories"})
_SHARED: Final = frozenset({"all", "base", "common", "shared"})


def environments_of(files: Iterable[str]) -> dict[str, str]:
    """Return the environment that each path shows, if the paths show more than one."""
    paths = {x: PurePath(x) for x in files}
    shared = len(os.path.commonprefix([x.parent.parts for x in paths.values()]))  # noqa: RUF071
    found, twins = {}, dict[str, dict[str, str]]()
    for file, path in paths.items():
        for at, folder in [*enumerate(path.parent.parts)][shared:]:
            if at and path.parts[at - 1].lower() in _PARENTS and folder.lower() not in _SHARED:
                found[file] = folder
            # A folder such as QM.TEST is a queue manager's.
            elif "." not in folder and (stage := _STAGE.search(folder)):
                found.setdefault(file, stage[0].lower())
        if file not in found and (stage := _STAGE.search(path.stem)):
            # 10-dev.mqsc and test-queues.mqsc run together, unlike app-dev.mqsc and app-test.mqsc.
            pattern = str(path.with_name(_STAGE.sub("*", path.name, count=1)))
            twins.setdefault(pattern, {})[file] = stage[0].lower()
    found |= {file: name for x in twins.values() if len(x) > 1 for file, name in x.items()}
    return found if len({*found.values()}) > 1 else {}


def check_one_environment(readings: Sequence[FileReading], environments: Mapping[str, str]) -> None:
    """Raise `IngestError` if two environments have the same queue manager or cluster."""
    seen: dict[str, FileReading] = {}
    for x in (x for x in readings if environments.get(x.source)):
        clusters = (y.attributes.get("CLUSTER") for y in objects_of(x) if y.subtype == "CLUSRCVR")
        names = [f"queue manager {y}" for y in x.qmgrs] + [f"cluster {y}" for y in clusters if y]
        for name in names:
            first = seen.setdefault(name, x).source
            if environments[first] != environments[x.source]:
                raise IngestError(
                    f"the environments {environments[first]} and {environments[x.source]} both "
                    f"have the {name} ({first} and {x.source}). Specify the files of one "
                    f"environment, or give them the same environment in {PROJECT_FILE}"
                )


@dataclass
class _Proposal:
    """Files that seem to belong together, and the entry for them."""

    files: list[FileReading]
    folder: PurePath
    label: str
    qmgr: str = ""

    def overlaps(self, other: "_Proposal") -> bool:
        return any(
            defined_in(x).keys() & defined_in(y).keys() for x in self.files for y in other.files
        )

    def is_peer(self, other: "_Proposal") -> bool:
        return any(are_peers(x, y) for x in self.files for y in other.files)


def refusal(
    problem: str, groups: Iterable[tuple[Owners, Collection[str]]], project: Project
) -> IngestError:
    """Build an error with a note that has the project file to save.

    Args:
        problem: what is wrong.
        groups: the files of each environment, and those of them that need an entry.
        project: the current project file, or an empty one where it belongs.
    """
    entries: dict[str, dict[str, str]] = {}
    for owners, files in groups:
        for file, entry in _proposed(owners, files).items():
            if project.has(file):
                path = absolute(file).relative_to(project.root).as_posix()
                entries.setdefault(path, {"path": path, **entry})
    if not entries:
        return IngestError(problem)
    target = os.path.relpath(project.root / PROJECT_FILE)
    target = str(project.root / PROJECT_FILE) if target.startswith("..") else target
    action = "add these entries to" if project.entries else "save this as"
    error = IngestError(
        f"{problem}. Or check the names and environments below, which are guesses, and {action} "
        f"{target}"
    )
    listed = yaml.safe_dump([entries[x] for x in sorted(entries)], sort_keys=False, width=1 << 16)
    lines = [f"  {x}" for x in listed.splitlines()]
    error.add_note("\n".join(lines if project.entries else ["files:", *lines]))
    return error


def _grouped(owners: Owners, files: Collection[str], default: str) -> list[_Proposal]:
    """Group the files of each folder that can run on one queue manager."""
    proposals: list[_Proposal] = []
    for x in (x for x in owners.readings if x.source in files):
        # A shell script can have a variable in place of the name.
        trial = x if x.states else read_states(x.script, x.source, "%") if x.script else x
        path = PurePath(x.source)
        own = _Proposal([trial], path.parent, path.name.partition(".")[0])
        own.qmgr = next(iter(x.qmgrs), "") or _likely_name(owners, trial, default)
        same = (y for y in proposals if (y.folder, y.qmgr) == (own.folder, own.qmgr))
        if group := next((y for y in same if not y.is_peer(own) and not y.overlaps(own)), None):
            group.files.append(trial)
        else:
            proposals.append(own)
    return proposals


def _proposed(owners: Owners, files: Collection[str]) -> dict[str, dict[str, str]]:
    """Guess one queue manager for each folder. Folders that repeat objects are environments."""
    declared = sorted(owners.declared_names())
    default = declared[0] if len(declared) == 1 else ""
    proposals = _grouped(owners, files, default)
    top = Path(os.path.commonpath([str(absolute(x.folder)) for x in proposals] or ["/"]))
    peers = {id(x) for pair in combinations(proposals, 2) if pair[0].is_peer(pair[1]) for x in pair}
    for x in proposals:
        is_alone = sum(y.folder == x.folder for y in proposals) == 1
        words = [*absolute(x.folder).relative_to(top).parts, *([] if is_alone else [x.label])]
        x.label = re.sub(r"[^\w.-]", "-", "-".join(words) or x.label)
        if not x.qmgr and id(x) in peers:
            x.qmgr = re.sub(r"[^A-Z0-9]", "_", x.label.upper())[-48:]
        x.qmgr = x.qmgr or default or "QM1"
    entries: dict[str, dict[str, str]] = {}
    for x in proposals:
        is_variant = any(y is not x and y.qmgr == x.qmgr and x.overlaps(y) for y in proposals)
        entry = {"qmgr": x.qmgr} | ({"environment": x.label} if is_variant else {})
        entries |= dict.fromkeys((y.source for y in x.files), entry)
    return entries


def _likely_name(owners: Owners, script: FileReading, default: str) -> str:
    path = PurePath(script.source)
    near = [x.deployment for x in owners.readings if PurePath(x.source).parent == path.parent]
    names = {y for x in near if x for y in (*x.resources, *x.names)} - {""}
    words = {*words_of(path), path.parent.name.upper()}
    guesses = (
        owners.name_from_senders(script),
        *sorted(x for x in owners.declared_names() if x.upper() in words),
        name_in_channels(objects_of(script)),
        *(names if len(names) == 1 else ()),
        other_qmgr_in(script.source, default),
    )
    return next(filter(is_qmgr_name, guesses), "")
