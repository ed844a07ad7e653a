"""Combine the files of a queue manager into rows."""

import re
from collections.abc import Iterator, Mapping, Sequence
from collections.abc import Set as AbstractSet
from dataclasses import replace
from functools import partial
from typing import Final

from clwl_spark.mq.read import values
from clwl_spark.mq.read.captures import TABLES_OF_VIEWS, capture_rows
from clwl_spark.mq.read.records import (
    BESIDE,
    SHOWN_TEXT,
    Attributes,
    Definition,
    Key,
    PieceRefusedError,
    Reject,
    Script,
    SourcedRow,
    TextState,
)
from clwl_spark.mq.read.rows import (
    EVERYONE,
    Surroundings,
    definition_rows,
    no_namelist,
    resolve,
    view_rows,
    with_current_qmids,
)
from clwl_spark.mq.read.security import authority_rows, rule_rows
from clwl_spark.mq.read.state import action_of, refuse, settle
from clwl_spark.mq.read.values import PREFIX
from clwl_spark.mq.syntax import cook_list

# MERGED repetitions:
# An object that several texts of a queue manager have is one object, in one set of clusters.
#
# Rows are merged by keys that hold the cluster, so that this is settled before there are rows.
#
# Source: CONTRACT, "What MQ's texts become", 6 and 8.


Lists = Mapping[str, list[str]]

_CLUSTERS: Final = ("CLUSTER", "CLUSNL")
_KEYWORDS: Final = {
    "queue": _CLUSTERS,
    "channel": _CLUSTERS,
    "topic": _CLUSTERS,
    "qmgr": ("REPOS", "REPOSNL"),
}
"""Kind -> the attribute that names one cluster, and the one that names a list of them."""


def _repeated(states: Sequence[TextState]) -> Iterator[tuple[Key, list[TextState]]]:
    """Objects of several texts, and these in order; what a snapshot has (line 0) is no text."""
    texts: dict[Key, list[TextState]] = {}
    for state in states:
        for key, definition in state.objects.items():
            if definition.line and not definition.implied and BESIDE not in definition.attributes:
                texts.setdefault(key, []).append(state)
    return ((key, sources) for key, sources in texts.items() if sources[1:])


def _stamp(definition: Definition) -> str:
    return values.stamp(definition.attributes, "ALT")


def complete_clusters(states: Sequence[TextState]) -> None:
    """Take an object's clusters from another file if its DISPLAY does not determine them.

    A blank CLUSTER does not, for example, because the object may have a CLUSNL.
    """
    for state in states:
        for key, own in state.objects.items():
            if not own.shown or own.kind not in ("queue", "channel"):
                continue
            stated = {x: own.attributes[x] for x in _CLUSTERS if x in own.attributes}
            # `merge_rows` applies a queue with neither attribute to all of its rows.
            if any(stated.values()) or (own.kind == "queue" and not stated):
                continue
            for other in (x.objects[key].attributes for x in states if key in x.objects):
                if missing := {x: other[x] for x in _CLUSTERS if other.get(x) and x not in stated}:
                    state.objects[key] = replace(own, attributes=own.attributes | missing)


def change_repositories(states: Sequence[TextState], lists: Lists) -> None:
    """Let what texts say of being a repository take the place of what a snapshot has (line 0).

    An older text, and a name list that is not known, take the place of nothing.

    Args:
        states: of one queue manager, in order of the texts; they are changed.
        lists: its name lists.
    """
    key = ("qmgr", states[0].qmgr)
    texts = [x for x in states if key in x.objects]
    for state in texts[1:]:
        old, own = texts[0].objects[key], state.objects[key]
        listed = own.attributes.get("REPOSNL")
        if listed and listed not in lists:
            if own.is_change:
                _refuse_list(state, own, listed)
        elif not (old.line or "" < _stamp(own) < _stamp(old)):
            texts[0].objects[key] = replace(
                old, attributes=old.attributes | _cluster_attributes(own)
            )


def _refuse_list(state: TextState, own: Definition, listed: str) -> None:
    """Take out of a text's ALTER QMGR what it says of being a repository."""
    reason = str(no_namelist(listed, "REPOSNL", state.qmgr))
    state.rejects.append(Reject(state.source, own.line, f"REPOSNL({listed})", reason))
    remaining = {
        x: value for x, value in own.attributes.items() if x.lstrip(PREFIX) not in _KEYWORDS["qmgr"]
    }
    state.objects[own.kind, own.name] = replace(own, attributes=remaining)


def change_earlier(states: Sequence[TextState]) -> None:
    """Carry DEFINE with REPLACE, and ALTER QMGR, out on what earlier texts say.

    Those that have an ALTDATE are of a dump: they tell how it was at some time.

    Args:
        states: of one queue manager, in order of the texts; they are changed.
    """
    for key, texts in _repeated(states):
        before: list[TextState] = []
        for state in texts:
            new = state.objects[key]
            if before and new.is_change:
                for other in before:
                    old = other.objects[key]
                    other.objects[key] = replace(old, attributes=old.attributes | new.attributes)
                del state.objects[key]
                continue
            if new.replaces and not _stamp(new):
                before = [x for x in before if not _gives_way(x, new)]
            before.append(state)


def _gives_way(state: TextState, new: Definition) -> bool:
    """Take out of a text what a definition replaces; no object changes its type by that."""
    old = state.objects[new.kind, new.name]
    if old.subtype not in ("", new.subtype) or old.attributes == new.attributes:
        return False
    del state.objects[new.kind, new.name]
    return True


def agree(states: Sequence[TextState], lists: Lists) -> None:
    """Give each object the type and clusters of its newest text; without dates, of its first.

    Args:
        states: of one queue manager, in order of the texts; they are changed.
        lists: its name lists.
    """
    for key, texts in _repeated(states):
        telling = [x for x in texts if _cluster_attributes(x.objects[key])]
        if not telling:
            continue
        right = telling[0]
        for state in telling:
            if "" < _stamp(right.objects[key]) < _stamp(state.objects[key]):
                right = state
        for state in telling:
            _follow(state, right, key, lists)


def _follow(state: TextState, right: TextState, key: Key, lists: Lists) -> None:
    """Let a text's object be where it is in the text that counts, or refuse it."""
    own, other = state.objects[key], right.objects[key]
    mine, others = _description(own, other, lists), _description(other, own, lists)
    if mine == others:
        return
    is_older = "" < _stamp(own) < _stamp(other)
    if not is_older:
        reason = (
            f"the files disagree: {own.name} is {mine} at {state.source}:{own.line} and {others} "
            f"at {right.source}:{other.line}, and no ALTDATE shows which is newer. Remove the "
            "outdated one"
        )
        state.rejects.append(Reject(state.source, own.line, own.name, reason))
    if own.kind == "qmgr" or (is_older and own.subtype in ("", other.subtype or own.subtype)):
        state.objects[key] = replace(own, attributes=own.attributes | _cluster_attributes(other))
    else:
        del state.objects[key]


def _cluster_attributes(definition: Definition) -> Attributes:
    """What a text tells of an object's clusters; where one attribute is set, the other is blank."""
    keywords = _KEYWORDS.get(definition.kind, ())
    stated = {x: definition.attributes[x] for x in keywords if x in definition.attributes}
    in_part = (definition.shown or definition.is_change) and not any(stated.values())
    return stated if in_part else dict.fromkeys(keywords, "") | stated


def _description(definition: Definition, other: Definition, lists: Lists) -> str:
    """An object's type and clusters in words; what its text leaves open is as in the other."""
    stated = _cluster_attributes(other) | _cluster_attributes(definition)
    cluster, listed = (stated.get(x, "") for x in _KEYWORDS[definition.kind])
    names = ", ".join(sorted({cluster, *lists.get(listed, [listed])} - {""})) or "no cluster"
    if definition.kind == "qmgr":
        return f"a full repository of {names}"
    return f"a {definition.subtype or other.subtype or definition.kind} in {names}"


# MERGED assemble:
# What the texts of a queue manager say together, as rows.


_NAMED: Final = re.compile(r"\w+ \w+ ?\( ?'?([^')]*[^') ])", re.ASCII)
"""The object that a command names."""


def rows_of(states: Sequence[TextState]) -> tuple[list[SourcedRow], list[Reject]]:
    """Give the rows of texts of one queue manager; name lists and topics count across texts.

    Args:
        states: what each text says of it, in order of the texts; they stay as they are.

    Returns:
        Rows, several per table key where texts repeat each other; and what could not be used.

    Source: CONTRACT, "What MQ's texts become".
    """
    states = together(states)
    around, rejects = surroundings(states)
    rows: list[SourcedRow] = []
    for state in states:
        refused: list[Reject] = list(state.rejects)
        rows.extend(_rows(state, around, refused))
        rejects.extend(sorted(refused, key=lambda x: x.line))
    rows.extend(_refused_views(states, rows))
    rows.extend(authority_rows(states))
    rows.extend(rule_rows(states))
    return rows, rejects


def together(states: Sequence[TextState]) -> list[TextState]:
    """Copies of a queue manager's texts, each with what the others do to its objects."""
    copies = [
        replace(state, objects={**state.objects}, rejects=[*state.rejects], open=[*state.open])
        for state in states
    ]
    settle(copies)
    complete_clusters(copies)
    change_repositories(copies, _namelists(copies))
    change_earlier(copies)
    agree(copies, _namelists(copies))
    return copies


def surroundings(states: Sequence[TextState]) -> tuple[Surroundings, list[Reject]]:
    """Collect what definitions of a queue manager refer to, from all its texts."""
    qmgr = states[0].qmgr
    objects = [definition for state in states for definition in state.objects.values()]
    topics = {
        definition.name: definition.attributes["TOPICSTR"]
        for definition in objects
        if definition.kind == "topic" and "TOPICSTR" in definition.attributes
    }
    namelists = _namelists(states)
    bare = Surroundings(qmgr, namelists, None, {}, _visible_topics(states, namelists) | topics)
    rejects: list[Reject] = []
    suspended: dict[str, bool] = {}
    for state in states:
        for (keyword, name), (value, line) in state.suspensions.items():
            names = _resolved(name, keyword, bare, (state.source, line), rejects)
            suspended.update(dict.fromkeys(names, value))
    repositories = _repositories(states, bare, rejects)
    return replace(bare, repositories=repositories, suspended=suspended), rejects


def cluster_topics(state: TextState) -> dict[tuple[str, str], str]:
    """Return (cluster, name) -> topic string of the cluster topics that a file defines or shows."""
    topics = [
        (x.attributes.get("TOPIC", ""), x.attributes) for x in state.views if x.kind == "topic"
    ]
    topics += [(x.name, x.attributes) for x in state.objects.values() if x.kind == "topic"]
    return {
        (x["CLUSTER"], name): x["TOPICSTR"]
        for name, x in topics
        if x.get("CLUSTER") and "TOPICSTR" in x
    }


def _visible_topics(states: Sequence[TextState], namelists: dict[str, list[str]]) -> dict[str, str]:
    """Return name -> topic string of other queue managers' topics in this one's clusters."""
    known = states[0].cluster_topics
    if not known:
        return {}
    clusters = {x.attributes.get("CLUSTER") for state in states for x in state.views}
    for own in (
        x.attributes for y in states for x in y.objects.values() if x.subtype == "CLUSRCVR"
    ):
        clusters |= {own.get("CLUSTER"), *namelists.get(own.get("CLUSNL", ""), ())}
    return {name: string for (cluster, name), string in known.items() if cluster in clusters}


def _namelists(states: Sequence[TextState]) -> dict[str, list[str]]:
    """Name list -> its names."""
    namelists = [
        x
        for state in states
        for x in state.objects.values()
        if x.kind == "namelist" and ("NAMES" in x.attributes or not x.shown)
    ]
    return {
        x.name: cook_list(x.attributes.get("NAMES", "")) for x in sorted(namelists, key=_changed)
    }


def _repositories(
    states: Sequence[TextState], bare: Surroundings, rejects: list[Reject]
) -> frozenset[str] | None:
    """Clusters that the queue manager is a full repository of; None = no text tells it."""
    clusters: set[str] = set()
    is_stated = False
    for state in states:
        own = state.objects.get(("qmgr", state.qmgr))
        if own is None:
            continue
        is_stated = (
            is_stated or not own.shown or not own.attributes.keys().isdisjoint(_KEYWORDS["qmgr"])
        )
        clusters.add(own.attributes.get("REPOS", ""))
        place = (state.source, own.line)
        clusters.update(
            _resolved(own.attributes.get("REPOSNL", ""), "REPOSNL", bare, place, rejects)
        )
    return frozenset(clusters - {""}) if is_stated else None


def _changed(definition: Definition) -> str:
    """When a definition was changed; the newest of a name list counts."""
    attributes = definition.attributes
    return f"{attributes.get('ALTDATE', '')} {attributes.get('ALTTIME', '')}"


def _resolved(
    name: str, keyword: str, bare: Surroundings, place: tuple[str, int], rejects: list[Reject]
) -> list[str]:
    """Clusters of a CLUSTER or name list attribute; an unknown name list becomes a reject."""
    if keyword == "CLUSTER":
        return [name]
    if not name:
        return []
    try:
        return resolve(name, keyword, bare)
    except PieceRefusedError as error:
        rejects.append(Reject(*place, f"{keyword}({name})", str(error)))
        return []


def _rows(state: TextState, around: Surroundings, rejects: list[Reject]) -> Iterator[SourcedRow]:
    """Rows of one text and queue manager; an object that cannot be used gives none."""
    unread = {*state.unread}
    failed = set()
    for definition in state.objects.values():
        try:
            yield from list(definition_rows(definition, around, state.source))
        except PieceRefusedError as error:
            text = f"{definition.subtype or definition.kind}({definition.name})"
            place = (state.source, definition.line)
            rejects.append(Reject(*place, text[:SHOWN_TEXT], str(error)))
            failed.add(definition.kind)
    has_rejects = bool(state.rejects)
    for shown in with_current_qmids(state.views):
        try:
            yield from list(view_rows(shown, state.qmgr, state.source))
        except PieceRefusedError as error:
            rejects.append(refuse(state.source, shown, str(error)))
            unread.add(shown.kind)
    yield from capture_rows(state, unread | failed, has_rejects=has_rejects)
    yield from _whole_views(state, unread)
    yield from map(partial(_action, state), state.actions)


def _action(state: TextState, script: Script) -> SourcedRow:
    """A command that makes the running queue manager do something."""
    command = " ".join(script.text.split())
    named = _NAMED.match(command)
    values: dict[str, object] = {
        "qmgr": state.qmgr,
        "command": command,
        "action": action_of(command),
        "object": named[1] if named else None,
    }
    return SourcedRow("actions", values, state.source, script.line)


def _whole_views(state: TextState, unread: AbstractSet[str]) -> Iterator[SourcedRow]:
    """The views that a text shows to be whole, if nothing of them had to be set aside.

    Grain: one row per table. Source: CONTRACT, "What MQ's texts become", 11.
    """
    display_lines = {x.kind: x.asked for x in reversed(state.views) if x.asked}
    for kind, table in TABLES_OF_VIEWS.items():
        if kind in display_lines and kind not in unread and table not in state.refused:
            row: dict[str, object] = {"observer": state.qmgr, "table": table, "whole": True}
            yield SourcedRow("views", row, state.source, display_lines[kind])


def _refused_views(states: Sequence[TextState], rows: Sequence[SourcedRow]) -> list[SourcedRow]:
    """Mark the views that MQ refused to display as unknown, unless another file shows them."""
    whole = {row.values["table"] for row in rows if row.table == "views"}
    refused = {table: (x, line) for x in states for table, line in x.refused.items()}
    return [
        SourcedRow(
            "views", {"observer": state.qmgr, "table": table, "whole": False}, state.source, line
        )
        for table, (state, line) in refused.items()
        if table not in whole
    ]


def with_remote(rows: Sequence[SourcedRow]) -> Iterator[SourcedRow]:
    """Name the queue manager of a CLUSSDR whose status leaves RQMNAME blank.

    MQ knows it only after the first contact; the channel's name tells it where just one queue
    manager has a CLUSRCVR of that name.
    """
    owners: dict[tuple[object, object], set[object]] = {}
    for row in rows:
        if row.table == "cluster_channels":
            key = (row.values["observer"], row.values["channel"])
            owners.setdefault(key, set()).add(row.values["qmgr"])
    for row in rows:
        if row.values.get("chltype") != "CLUSSDR" or row.values["remote_qmgr"]:
            yield row
            continue
        channel, viewer = row.values["channel"], row.values["qmgr"]
        known = owners.get((viewer, channel), set()) | owners.get((EVERYONE, channel), set())
        known -= {viewer}
        name = next(iter(known)) if len(known) == 1 else ""
        yield replace(row, values={**row.values, "remote_qmgr": name})
