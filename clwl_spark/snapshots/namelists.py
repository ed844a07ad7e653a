"""Reject a changed namelist if the snapshot does not record which objects use it."""

from collections.abc import Iterator, Sequence
from typing import Final

from clwl_spark.mq.read.mqsc import Command, parsed_commands
from clwl_spark.mq.read.records import Definition, FileState, Reject, by_name, definitions_of
from clwl_spark.mq.read.values import INCOMPLETE, PREFIX
from clwl_spark.mq.syntax import unquote_list
from clwl_spark.rows import only_keys, without_keys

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
        for namelist in definitions_of([state], "namelist"):
            members = set(unquote_list(namelist.attributes.get("NAMES", "")))
            if not members or namelist.shown or namelist.name in linked:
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
    channels = definitions_of([base], "channel")
    stores_reposnl = any(INCOMPLETE not in channel.attributes for channel in channels)
    for definition in without_keys(base.objects, redefined).values():
        if INCOMPLETE not in definition.attributes or (
            definition.kind == "qmgr" and stores_reposnl
        ):
            continue
        if not any(PREFIX + keyword in definition.attributes for keyword in _NAMELIST_KEYWORDS):
            yield definition


def _linked_namelists(base: FileState, states: Sequence[FileState]) -> set[str]:
    names = set(by_name(definitions_of([base], "namelist")))
    for state in states:
        commands = [command for _, command in parsed_commands(state.open)]
        users: list[Definition | Command] = [*state.objects.values(), *commands]
        for user in users:
            names.update(only_keys(user.attributes, _NAMELIST_KEYWORDS).values())
        names.update(name for keyword, name in state.suspensions if keyword in _NAMELIST_KEYWORDS)
    return names


def _object_clusters(definition: Definition, base: FileState) -> set[str]:
    clusters: set[str] = set()
    for keyword in ("CLUSTER", "REPOS", *_NAMELIST_KEYWORDS):
        value = definition.attributes.get(keyword, "")
        namelist = base.objects.get(("namelist", value)) if keyword in _NAMELIST_KEYWORDS else None
        if namelist:
            clusters.update(unquote_list(namelist.attributes["NAMES"]))
        elif value:
            clusters.add(value)
    return clusters
