"""Propose entries of the project file for MQSC files whose queue manager is unknown."""

import os
import re
from collections import Counter
from collections.abc import Collection, Iterable
from dataclasses import dataclass
from itertools import combinations, product, starmap
from pathlib import Path, PurePath
from typing import Final

import yaml

from clwl_spark.errors import IngestError
from clwl_spark.mq.read.deployments import is_qmgr_name
from clwl_spark.mq.read.owners import (
    Owners,
    are_peers,
    defined_in,
    file_name_words,
    file_objects,
    name_in_channels,
    other_qmgr_in,
)
from clwl_spark.mq.read.texts import FileReading, parse_file
from clwl_spark.mq.text.lists import only_name
from clwl_spark.rows import group_by
from clwl_spark.snapshots.project import PROJECT_FILE, Project, absolute_path
from clwl_spark.spark.filesystem.locations import is_store, source_name

_MAX_NAME_LENGTH: Final = 48


@dataclass
class _Proposal:
    """Files that seem to belong together, and the entry for them."""

    files: list[FileReading]
    folder: PurePath
    label: str
    qmgr: str = ""

    def overlaps(self, other: "_Proposal") -> bool:
        return any(
            defined_in(ours).keys() & defined_in(theirs).keys()
            for ours, theirs in product(self.files, other.files)
        )

    def is_peer(self, other: "_Proposal") -> bool:
        return any(starmap(are_peers, product(self.files, other.files)))

    def belongs_with(self, other: "_Proposal") -> bool:
        is_alike = (self.folder, self.qmgr) == (other.folder, other.qmgr)
        return is_alike and not self.is_peer(other) and not self.overlaps(other)


def error_with_proposal(
    problem: str, groups: Iterable[tuple[Owners, Collection[str]]], project: Project
) -> IngestError:
    """Build an `IngestError` with a note that proposes a `.clwl-project.yml` for the files.

    Args:
        groups: the files of each environment, and those of them that need an entry.
        project: the current project file, or an empty one where it belongs.
    """
    entries: dict[str, dict[str, str]] = {}
    for owners, files in groups:
        for file, entry in propose_entries(owners, files).items():
            if project.has(file):
                path = project.relative(file).as_posix()
                entries.setdefault(path, {"path": path, **entry})
    if not entries:
        return IngestError(problem)
    target = source_name(project.root / PROJECT_FILE)
    if not (is_store(target) or os.path.relpath(target).startswith("..")):
        target = os.path.relpath(target)
    action = "add these entries to" if project.entries else "save this as"
    error = IngestError(
        f"{problem}. Or check the names and environments below, which are guesses, and {action} "
        f"{target}"
    )
    in_order = [entries[path] for path in sorted(entries)]
    document = yaml.safe_dump(in_order, sort_keys=False, width=1 << 16)
    lines = [f"  {line}" for line in document.splitlines()]
    error.add_note("\n".join(lines if project.entries else ["files:", *lines]))
    return error


def _group_files(owners: Owners, files: Collection[str], default: str) -> list[_Proposal]:
    """Group each folder's MQSC files that seem to belong to the same queue manager."""
    proposals: list[_Proposal] = []
    for reading in owners.readings:
        if reading.source not in files:
            continue
        parsed = reading
        if reading.script and not reading.states:
            # A shell script can have a variable in place of the name, so parse it under any name.
            parsed = parse_file(reading.script, reading.source, "%")
        path = PurePath(reading.source)
        qmgr = next(iter(reading.qmgrs), "") or _guess_qmgr_name(owners, parsed, default)
        proposal = _Proposal([parsed], path.parent, label=path.name.partition(".")[0], qmgr=qmgr)
        group = next((other for other in proposals if other.belongs_with(proposal)), None)
        if group:
            group.files.append(parsed)
        else:
            proposals.append(proposal)
    return proposals


def propose_entries(owners: Owners, files: Collection[str]) -> dict[str, dict[str, str]]:
    """Guess each MQSC file's queue manager, and an environment if folders repeat its objects."""
    default = only_name(owners.declared_names())
    proposals = _group_files(owners, files, default)
    folders = [str(absolute_path(proposal.folder)) for proposal in proposals]
    top = Path(os.path.commonpath(folders or ["/"]))
    groups_per_folder = Counter(proposal.folder for proposal in proposals)
    for proposal in proposals:
        parts = list(absolute_path(proposal.folder).relative_to(top).parts)
        if groups_per_folder[proposal.folder] > 1:
            parts.append(proposal.label)
        proposal.label = re.sub(r"[^\w.-]", "-", "-".join(parts) or proposal.label)
    # A group without a queue manager gets its label if it has a peer, and else the default.
    for first, second in combinations(proposals, 2):
        if first.is_peer(second):
            for peer in (first, second):
                from_label = re.sub(r"[^A-Z0-9]", "_", peer.label.upper())[-_MAX_NAME_LENGTH:]
                peer.qmgr = peer.qmgr or from_label
    for proposal in proposals:
        proposal.qmgr = proposal.qmgr or default or "QM1"

    by_qmgr = group_by(proposals, lambda proposal: proposal.qmgr)
    entries: dict[str, dict[str, str]] = {}
    for proposal in proposals:
        entry = {"qmgr": proposal.qmgr}
        if any(
            other is not proposal and proposal.overlaps(other) for other in by_qmgr[proposal.qmgr]
        ):
            entry["environment"] = proposal.label
        for reading in proposal.files:
            entries[reading.source] = entry
    return entries


def _guess_qmgr_name(owners: Owners, script: FileReading, default: str) -> str:
    """Guess a script's queue manager from its channels, its path and nearby files; '' if none."""
    path = PurePath(script.source)
    deployed_nearby: set[str] = set()
    for reading in owners.readings:
        if reading.deployment and PurePath(reading.source).parent == path.parent:
            deployed_nearby |= reading.deployment.qmgrs
    words_in_path = {*file_name_words(path), path.parent.name.upper()}

    # From the most to the least reliable.
    guesses = [owners.name_from_senders(script)]
    guesses += sorted(name for name in owners.declared_names() if name.upper() in words_in_path)
    guesses.append(name_in_channels(file_objects(script)))
    guesses.append(only_name(deployed_nearby))
    guesses.append(other_qmgr_in(script.source, default))
    return next(filter(is_qmgr_name, guesses), "")
