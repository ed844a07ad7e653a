"""Reject a changed namelist if the snapshot does not record which objects use it."""

from collections.abc import Iterator, Mapping, Sequence
from typing import Final

from clwl_spark.mq.read.mqsc import parse_command
from clwl_spark.mq.read.records import (
    Definition,
    FileState,
    Reject,
    ScriptCommand,
    StatementError,
)
from clwl_spark.mq.read.values import (
    INCOMPLETE,
    PREFIX,
)
from clwl_spark.mq.syntax import unquote_list

_NAMELIST_KEYWORDS: Final = ("CLUSNL", "REPOSNL")


def reject_unlinked_namelists(base: FileState, states: Sequence[FileState]) -> Iterator[Reject]:
    """Reject the namelists that files define while objects in the snapshot may depend on them.

    If the snapshot does not store which objects use a namelist, such a definition could move
    nothing. `base` has the queue manager's earlier definitions.
    """
    possible_users = _objects_with_unknown_namelist(base, states)
    their_clusters = [_object_clusters(definition, base) for definition in possible_users]
    linked = _linked_namelists(base, states)
    for state in states:
        for namelist in state.objects.values():
            members = _namelist_members(namelist)
            if not members or namelist.name in linked:
                continue
            if any(clusters and clusters != members for clusters in their_clusters):
                reason = (
                    f"the snapshot has no namelists, so changing {namelist.name} has no effect. "
                    f"Set CLUSNL({namelist.name}) or REPOSNL({namelist.name}) again on each "
                    "object that uses it."
                )
                yield Reject(state.source, namelist.line, f"NAMELIST({namelist.name})", reason)


def _objects_with_unknown_namelist(
    base: FileState, states: Sequence[FileState]
) -> Iterator[Definition]:
    """Yield the stored objects that may use a namelist, although the snapshot records none."""
    redefined = {
        key
        for state in states
        for key, definition in state.objects.items()
        if not definition.implied
    }
    # A script's ALTER QMGR is never complete, but a snapshot with complete channels also has its
    # REPOSNL.
    stores_reposnl = any(
        definition.kind == "channel" and INCOMPLETE not in definition.attributes
        for definition in base.objects.values()
    )
    for key, definition in base.objects.items():
        if key in redefined or INCOMPLETE not in definition.attributes:
            continue
        if definition.kind == "qmgr" and stores_reposnl:
            continue
        if not any(PREFIX + keyword in definition.attributes for keyword in _NAMELIST_KEYWORDS):
            yield definition


def _linked_namelists(base: FileState, states: Sequence[FileState]) -> set[str]:
    """Return the namelists that the snapshot stores, or that the files refer to."""
    names = {name for kind, name in base.objects if kind == "namelist"}
    for state in states:
        for definition in state.objects.values():
            names.update(_namelists_in(definition.attributes))
        names.update(name for keyword, name in state.suspensions if keyword in _NAMELIST_KEYWORDS)
        for command in state.open:
            names.update(_namelists_in_command(command))
    return names


def _namelist_members(definition: Definition) -> set[str]:
    """Return the names in a namelist that is defined, not only displayed; else nothing."""
    if definition.kind != "namelist" or definition.shown:
        return set()
    return set(unquote_list(definition.attributes.get("NAMES", ""))) - {""}


def _object_clusters(definition: Definition, base: FileState) -> set[str]:
    """Return the clusters that an object names, directly or through a namelist in `base`."""
    clusters: set[str] = set()
    for keyword in ("CLUSTER", "REPOS", *_NAMELIST_KEYWORDS):
        value = definition.attributes.get(keyword, "")
        namelist = base.objects.get(("namelist", value)) if keyword in _NAMELIST_KEYWORDS else None
        if namelist:
            clusters.update(unquote_list(namelist.attributes["NAMES"]))
        elif value:
            clusters.add(value)
    return clusters


def _namelists_in(attributes: Mapping[str, str]) -> list[str]:
    return [attributes[keyword] for keyword in _NAMELIST_KEYWORDS if keyword in attributes]


def _namelists_in_command(command: ScriptCommand) -> list[str]:
    """Return the namelists that one command refers to; none if it cannot be parsed."""
    try:
        attributes = parse_command(command.text, lenient=True).attributes
    except StatementError:
        return []
    return _namelists_in(attributes)
