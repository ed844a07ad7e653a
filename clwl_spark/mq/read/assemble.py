"""Combine the files of a queue manager into rows.

An object that several files describe is one object, in one set of clusters. That is resolved
before there are rows, because rows are merged by keys that include the cluster. `states` are always
those of one queue manager, in file order. Line 0 marks an object of the base snapshot.

The base snapshot is the stored snapshot that the files update.

Source: CONTRACT, 6, 8 and 11.
"""

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from collections.abc import Set as AbstractSet
from dataclasses import replace
from typing import Final

from clwl_spark.mq.read import values
from clwl_spark.mq.read.captures import TABLES_OF_VIEWS, capture_rows
from clwl_spark.mq.read.records import (
    BESIDE,
    MAX_REJECT_TEXT,
    Attributes,
    Definition,
    FileState,
    Key,
    Reject,
    SourcedRow,
    StatementError,
    all_definitions,
    definitions_of,
    files_with,
    with_subtype,
)
from clwl_spark.mq.read.rows import (
    EVERYONE,
    QmgrContext,
    definition_rows,
    missing_namelist_error,
    resolve_namelist,
    view_rows,
    with_current_qmids,
)
from clwl_spark.mq.read.security import authority_rows, rule_rows
from clwl_spark.mq.read.state import action_name, apply_deferred_commands, statement_reject
from clwl_spark.mq.read.values import PREFIX
from clwl_spark.mq.syntax import unquote_list, unquote_value
from clwl_spark.rows import Row, only_keys, without_empty, without_keys

Namelists = Mapping[str, list[str]]

_CLUSTERS: Final = ("CLUSTER", "CLUSNL")
_CLUSTER_KEYWORDS: Final = {
    "queue": _CLUSTERS,
    "channel": _CLUSTERS,
    "topic": _CLUSTERS,
    "qmgr": ("REPOS", "REPOSNL"),
}
"""Kind -> the attribute that names one cluster, and the one that names a list of them."""


def _objects_in_several_files(states: Sequence[FileState]) -> Iterator[tuple[Key, list[FileState]]]:
    files: dict[Key, list[FileState]] = {}
    for state in states:
        for key, definition in state.objects.items():
            # These do not count: objects of the base snapshot (line 0), objects that a file only
            # alters, and those that `clwl export` deliberately wrote as several DEFINEs.
            if definition.line and not definition.implied and BESIDE not in definition.attributes:
                files.setdefault(key, []).append(state)
    return ((key, sources) for key, sources in files.items() if sources[1:])


def _altered_at(definition: Definition) -> str:
    return values.alteration_time(definition.attributes, "ALT")


def complete_clusters(states: Sequence[FileState]) -> None:
    """Copy an object's CLUSTER or CLUSNL from another file where DISPLAY output omits it.

    For example, DISPLAY QLOCAL(*) CLUSTER shows a blank CLUSTER for a queue that is clustered
    through a CLUSNL. A blank value therefore does not prove that the object is in no cluster. The
    states are changed in place.
    """
    for state in states:
        for key, displayed in state.objects.items():
            if not displayed.shown or not _may_lack_clusters(displayed):
                continue
            for other in states:
                stated = only_keys(other.objects.get(key, displayed).attributes, _CLUSTERS)
                if missing := without_empty(without_keys(stated, displayed.attributes)):
                    completed = displayed.attributes | missing
                    state.objects[key] = replace(displayed, attributes=completed)


def _may_lack_clusters(displayed: Definition) -> bool:
    """Return whether a displayed queue or channel may be in a cluster that the DISPLAY omits."""
    if displayed.kind not in ("queue", "channel") or any(map(displayed.attributes.get, _CLUSTERS)):
        return False
    # A queue with neither CLUSTER nor CLUSNL in its output needs no completing here, because
    # `merge_rows_by_key` later applies its row to each cluster that the queue is in.
    return displayed.kind == "channel" or not displayed.attributes.keys().isdisjoint(_CLUSTERS)


def override_base_repositories(states: Sequence[FileState], namelists: Namelists) -> None:
    """Replace the base snapshot's REPOS and REPOSNL with those of the new files, in place.

    The repositories of all states are added up later, so a stored value would otherwise outlive its
    change. The base snapshot, if there is one, is the first state. It keeps its values if a new
    file has an older ALTDATE, or names a namelist that no file defines.
    """
    key = ("qmgr", states[0].qmgr)
    files = files_with(states, key)
    for state in files[1:]:
        old = files[0].objects[key]
        new = state.objects[key]
        namelist = new.attributes.get("REPOSNL")
        if namelist and namelist not in namelists:
            # Only a script's ALTER QMGR is rejected here. `build_context` reports the others.
            if new.is_change:
                reason = str(missing_namelist_error(namelist, "REPOSNL", state.qmgr))
                state.rejects.append(Reject(state.source, new.line, f"REPOSNL({namelist})", reason))
                # An attribute can also be present as a copy for storage, under `PREFIX`.
                dropped = ("REPOS", "REPOSNL", f"{PREFIX}REPOS", f"{PREFIX}REPOSNL")
                state.objects[key] = replace(new, attributes=without_keys(new.attributes, dropped))
        # Override only if `old` is from the base snapshot (line 0), and `new` is not known to be
        # older. An undated definition has the time ''.
        elif not (old.line or "" < _altered_at(new) < _altered_at(old)):
            files[0].objects[key] = replace(
                old, attributes=old.attributes | _cluster_attributes(new)
            )


def apply_to_earlier_files(states: Sequence[FileState]) -> None:
    """Let a script's DEFINE REPLACE and ALTER QMGR change the objects of earlier files.

    An ALTER QMGR is merged into the earlier definitions, and a DEFINE REPLACE removes those that
    differ from it. A definition with an ALTDATE does neither: it comes from a dump, so it describes
    the object at some time and is not a change.
    """
    for key, files in _objects_in_several_files(states):
        earlier_files: list[FileState] = []
        for state in files:
            new = state.objects[key]
            if earlier_files and new.is_change:
                for earlier in earlier_files:
                    old = earlier.objects[key]
                    earlier.objects[key] = replace(old, attributes=old.attributes | new.attributes)
                del state.objects[key]
                continue
            if new.replaces and not _altered_at(new):
                earlier_files = [
                    earlier for earlier in earlier_files if not _remove_if_replaced(earlier, new)
                ]
            earlier_files.append(state)


def _remove_if_replaced(state: FileState, new: Definition) -> bool:
    """Remove an earlier file's object if a DEFINE REPLACE changes it; return whether it did."""
    old = state.objects[new.kind, new.name]
    # REPLACE cannot change an object's type, and an identical definition changes nothing.
    if old.subtype not in ("", new.subtype) or old.attributes == new.attributes:
        return False
    del state.objects[new.kind, new.name]
    return True


def reconcile_clusters(states: Sequence[FileState], namelists: Namelists) -> None:
    """Resolve disagreements between files about an object's type and clusters, in place.

    The definition with the latest ALTDATE wins. If the dates do not decide, the first file wins.
    """
    for key, files in _objects_in_several_files(states):
        files_with_clusters = [state for state in files if _cluster_attributes(state.objects[key])]
        if not files_with_clusters:
            continue
        winner = files_with_clusters[0]
        for state in files_with_clusters:
            # The comparison with '' ensures that both definitions have a date.
            if "" < _altered_at(winner.objects[key]) < _altered_at(state.objects[key]):
                winner = state
        for state in files_with_clusters:
            _adopt_clusters(state, winner, key, namelists)


def _adopt_clusters(state: FileState, winner: FileState, key: Key, lists: Namelists) -> None:
    """Make the file `state` agree with the file `winner` on an object's type and clusters.

    The losing definition takes the winner's clusters if it is an older version of the same object,
    or is the queue manager itself. Otherwise it is dropped. If no ALTDATE shows that it is the
    older one, the disagreement is also reported as a reject.
    """
    losing = state.objects[key]
    winning = winner.objects[key]
    losing_phrase = _describe_membership(losing, winning, lists)
    winning_phrase = _describe_membership(winning, losing, lists)
    if losing_phrase == winning_phrase:
        return
    is_older = "" < _altered_at(losing) < _altered_at(winning)  # False unless both have a date.
    if not is_older:
        reason = (
            f"the files disagree: {losing.name} is {losing_phrase} at "
            f"{state.source}:{losing.line} and {winning_phrase} at {winner.source}:{winning.line}, "
            "and no ALTDATE shows which is newer. Remove the outdated one"
        )
        state.rejects.append(Reject(state.source, losing.line, losing.name, reason))

    may_be_same_type = not losing.subtype or winning.subtype in ("", losing.subtype)
    if losing.kind == "qmgr" or (is_older and may_be_same_type):
        corrected = losing.attributes | _cluster_attributes(winning)
        state.objects[key] = replace(losing, attributes=corrected)
    else:
        del state.objects[key]


def _cluster_attributes(definition: Definition) -> Attributes:
    """Return an object's CLUSTER and CLUSNL, or a queue manager's REPOS and REPOSNL.

    The two exclude each other, so a missing one is normally returned as blank. The exception is
    DISPLAY output or an ALTER QMGR that gives neither a value. There, a missing attribute is
    unknown, and is left out of the result.
    """
    keywords = _CLUSTER_KEYWORDS.get(definition.kind, ())
    stated = only_keys(definition.attributes, keywords)
    is_inconclusive = (definition.shown or definition.is_change) and not any(stated.values())
    return stated if is_inconclusive else dict.fromkeys(keywords, "") | stated


def _describe_membership(definition: Definition, other: Definition, lists: Namelists) -> str:
    """Describe an object's type and clusters in a phrase, such as "a QLOCAL in CL1".

    Anything that `definition` does not state is taken from `other`. The phrases of two definitions
    therefore differ only if the definitions contradict each other.

    `lists` has the names in each namelist. A namelist that is not there is described by its own
    name.
    """
    stated = _cluster_attributes(other) | _cluster_attributes(definition)
    cluster, namelist = (stated.get(keyword, "") for keyword in _CLUSTER_KEYWORDS[definition.kind])
    names = ", ".join(sorted({cluster, *lists.get(namelist, [namelist])} - {""})) or "no cluster"
    if definition.kind == "qmgr":
        return f"a full repository of {names}"
    return f"a {definition.subtype or other.subtype or definition.kind} in {names}"


_OBJECT_NAME: Final = re.compile(r"\w+ \w+ ?\( ?'?([^')]*[^') ])", re.ASCII)
"""The object that a command names."""


def assemble_rows(states: Sequence[FileState]) -> tuple[list[SourcedRow], list[Reject]]:
    """Convert one queue manager's parsed MQSC files to topology table rows, and rejected lines.

    Namelists and topics apply across files. A key has several rows if files repeat each other.
    `states` is not modified.
    """
    states = reconcile_files(states)
    # The parser masks most USERDATA, because it may be a secret. In a transmission queue's process
    # it is the name of the channel to start, and only now is it known which processes those are.
    # PROCESS has no column, so it is kept under a keyword with `PREFIX`, and still has its quotes.
    process_keys = {
        ("process", unquote_value(definition.attributes.get(f"{PREFIX}PROCESS", "")))
        for definition in all_definitions(states)
        if definition.attributes.get("USAGE") == "XMITQ"
    }
    for state in states:
        for key in process_keys & state.objects.keys():
            attributes = values.with_triggered_channel(state.objects[key].attributes)
            state.objects[key] = replace(state.objects[key], attributes=attributes)

    context, rejects = build_context(states)
    rows: list[SourcedRow] = []
    for state in states:
        file_rejects: list[Reject] = list(state.rejects)
        rows.extend(_file_rows(state, context, file_rejects))
        rejects.extend(sorted(file_rejects, key=lambda reject: reject.line))
    # The cluster objects that MQ refused to display are unknown, and not absent, unless another
    # DISPLAY lists them in full.
    complete = {row.values["table"] for row in rows if row.table == "views"}
    refused = {table: (state, line) for state in states for table, line in state.refused.items()}
    for table, (state, line) in without_keys(refused, complete).items():
        view: Row = {"observer": state.qmgr, "table": table, "whole": False}
        rows.append(SourcedRow("views", view, state.source, line))
    rows.extend(authority_rows(states))
    rows.extend(rule_rows(states))
    return rows, rejects


def reconcile_files(states: Sequence[FileState]) -> list[FileState]:
    """Return copies of a queue manager's parsed files, with commands applied across the files.

    The order matters: deferred commands run first, so that the later steps compare finished
    definitions.
    """
    copies = [
        replace(state, objects={**state.objects}, rejects=[*state.rejects], open=[*state.open])
        for state in states
    ]
    apply_deferred_commands(copies)
    complete_clusters(copies)
    override_base_repositories(copies, _collect_namelists(copies))
    apply_to_earlier_files(copies)
    reconcile_clusters(copies, _collect_namelists(copies))
    return copies


def build_context(states: Sequence[FileState]) -> tuple[QmgrContext, list[Reject]]:
    """Collect the settings that definitions depend on from all files of a queue manager.

    These are its namelists, topic strings, suspensions and the clusters that it is a full
    repository of. The rejects are for references to namelists that no file defines.
    """
    namelists = _collect_namelists(states)
    # The queue manager's own topics take precedence over cluster topics.
    topics = _visible_topics(states, namelists) | {
        topic.name: topic.attributes["TOPICSTR"]
        for topic in definitions_of(states, "topic")
        if "TOPICSTR" in topic.attributes
    }
    # Resolving clusters needs a context, so start with one without repositories and suspensions.
    context = QmgrContext(states[0].qmgr, namelists, None, {}, topics)
    rejects: list[Reject] = []
    suspended: dict[str, bool] = {}
    for state in states:
        for (keyword, name), (is_suspended, line) in state.suspensions.items():
            clusters = _resolve_clusters(name, keyword, context, (state.source, line), rejects)
            suspended.update(dict.fromkeys(clusters, is_suspended))
    repositories = _repository_clusters(states, context, rejects)
    return replace(context, repositories=repositories, suspended=suspended), rejects


def cluster_topics(state: FileState) -> dict[tuple[str, str], str]:
    """Return (cluster, name) -> topic string of the cluster topics that a file defines or shows."""
    topics = [
        (view.attributes.get("TOPIC", ""), view.attributes)
        for view in state.views
        if view.kind == "topic"
    ]
    topics += [(topic.name, topic.attributes) for topic in definitions_of([state], "topic")]
    return {
        (attributes["CLUSTER"], name): attributes["TOPICSTR"]
        for name, attributes in topics
        if attributes.get("CLUSTER") and "TOPICSTR" in attributes
    }


def _visible_topics(states: Sequence[FileState], namelists: dict[str, list[str]]) -> dict[str, str]:
    """Return the topic strings of the cluster topics that a queue manager can see, by name.

    It sees the topics of every cluster that appears in its DISPLAY output, or that one of its
    CLUSRCVR channels belongs to.
    """
    # The first state holds the cluster topics from all queue managers' files, by cluster and name.
    topics = states[0].cluster_topics
    clusters = {view.attributes.get("CLUSTER") for state in states for view in state.views}
    for receiver in with_subtype(all_definitions(states), "CLUSRCVR"):
        clusters.add(receiver.attributes.get("CLUSTER"))
        clusters.update(namelists.get(receiver.attributes.get("CLUSNL", ""), ()))
    return {name: string for (cluster, name), string in topics.items() if cluster in clusters}


def _collect_namelists(states: Sequence[FileState]) -> dict[str, list[str]]:
    """Return the names in each namelist of a queue manager's files, from its newest definition."""
    # The newest definition comes last, so it overwrites the others. DISPLAY output without NAMES
    # does not show the contents, whereas a DEFINE without NAMES creates an empty namelist.
    return {
        namelist.name: unquote_list(namelist.attributes.get("NAMES", ""))
        for namelist in sorted(definitions_of(states, "namelist"), key=_alteration_order)
        if "NAMES" in namelist.attributes or not namelist.shown
    }


def _repository_clusters(
    states: Sequence[FileState], context: QmgrContext, rejects: list[Reject]
) -> frozenset[str] | None:
    """Return the clusters that the queue manager is a full repository of, or None if unknown."""
    clusters: set[str] = set()
    is_stated = False
    for state in states:
        if qmgr := state.objects.get(("qmgr", state.qmgr)):
            # In a script or dump, an absent REPOS means blank. In DISPLAY output it means unknown.
            is_stated |= not qmgr.shown or bool(_cluster_attributes(qmgr))
            clusters.add(qmgr.attributes.get("REPOS", ""))
            namelist = qmgr.attributes.get("REPOSNL", "")
            location = (state.source, qmgr.line)
            clusters.update(_resolve_clusters(namelist, "REPOSNL", context, location, rejects))
    return frozenset(clusters - {""}) if is_stated else None


def _alteration_order(definition: Definition) -> str:
    attributes = definition.attributes
    return f"{attributes.get('ALTDATE', '')} {attributes.get('ALTTIME', '')}"


def _resolve_clusters(
    name: str, keyword: str, context: QmgrContext, location: tuple[str, int], rejects: list[Reject]
) -> list[str]:
    """Return the clusters in a CLUSTER, CLUSNL or REPOSNL; add an unknown namelist to `rejects`."""
    if keyword == "CLUSTER":
        return [name]
    if not name:
        return []
    try:
        return resolve_namelist(name, keyword, context)
    except StatementError as error:
        rejects.append(Reject(*location, f"{keyword}({name})", str(error)))
        return []


def _file_rows(
    state: FileState, context: QmgrContext, rejects: list[Reject]
) -> Iterator[SourcedRow]:
    """Yield the snapshot rows of one parsed MQSC file, and add unusable objects to `rejects`.

    An object that cannot be used also stops the file from counting as a complete list of its kind
    of object.
    """
    # The kinds with a rejected displayed object, and those with a rejected definition. Only the
    # former can make a list of cluster objects incomplete.
    unread_kinds = {*state.unread}
    failed_kinds = set()
    for definition in state.objects.values():
        try:
            # Build the list first, so that an invalid object yields none of its rows.
            yield from list(definition_rows(definition, context, state.source))
        except StatementError as error:
            text = f"{definition.subtype or definition.kind}({definition.name})"
            location = (state.source, definition.line)
            rejects.append(Reject(*location, text[:MAX_REJECT_TEXT], str(error)))
            failed_kinds.add(definition.kind)
    # Records of a queue manager that was recreated are dropped, or given its current QMID.
    for displayed in with_current_qmids(state.views):
        try:
            yield from list(view_rows(displayed, state.qmgr, state.source))
        except StatementError as error:
            rejects.append(statement_reject(state.source, displayed, str(error)))
            unread_kinds.add(displayed.kind)
    yield from capture_rows(state, unread_kinds | failed_kinds)
    yield from _view_and_action_rows(state, unread_kinds)


def _view_and_action_rows(state: FileState, unread: AbstractSet[str]) -> Iterator[SourcedRow]:
    """Yield a file's rows of `views` and `actions`.

    A list of all cluster queues, or all members, shows that the queue manager sees no others. It
    needs an unfiltered DISPLAY QCLUSTER or CLUSQMGR that MQ did not refuse. `unread` has the kinds
    of object, such as "queue", whose list is incomplete because clwl rejected an entry.
    """
    # `asked` is the line of the DISPLAY, and is 0 unless that listed the whole view. The objects
    # are reversed, so that the first such DISPLAY of each kind gives the line.
    display_lines = {view.kind: view.asked for view in reversed(state.views) if view.asked}
    for kind, table in TABLES_OF_VIEWS.items():
        if kind in display_lines and kind not in unread and table not in state.refused:
            row: Row = {"observer": state.qmgr, "table": table, "whole": True}
            yield SourcedRow("views", row, state.source, display_lines[kind])

    for script in state.actions:
        command = " ".join(script.text.split())
        match = _OBJECT_NAME.match(command)
        row = {
            "qmgr": state.qmgr,
            "command": command,
            "action": action_name(command),
            "object": match[1] if match else None,
        }
        yield SourcedRow("actions", row, state.source, script.line)


def fill_remote_qmgrs(rows: Sequence[SourcedRow], receivers: Iterable[Row]) -> Iterator[SourcedRow]:
    """Yield the rows, filling in the remote queue manager where a CLUSSDR's status lacks it.

    MQ shows RQMNAME only after the channel's first contact. It is the other queue manager that has
    a CLUSRCVR with the channel's name. If several have, the status applies to each of them that
    has no status of its own, because any of them may be the one that is down.
    """
    # (observer, channel name) -> the queue managers that have a CLUSRCVR of that name.
    owners: dict[tuple[object, object], set[object]] = {}
    for receiver in receivers:
        owners.setdefault((receiver["observer"], receiver["channel"]), set()).add(receiver["qmgr"])
    connected = {
        (row.values["qmgr"], row.values["channel"], row.values["remote_qmgr"])
        for row in rows
        if row.values.get("chltype") == "CLUSSDR"
    }
    for row in rows:
        if row.values.get("chltype") != "CLUSSDR" or row.values["remote_qmgr"]:
            yield row
            continue
        channel = row.values["channel"]
        observer = row.values["qmgr"]
        candidates = owners.get((observer, channel), set()) | owners.get((EVERYONE, channel), set())
        candidates -= {observer}
        if len(candidates) > 1:
            candidates = {name for name in candidates if (observer, channel, name) not in connected}
        for name in sorted(map(str, candidates)) or [""]:
            yield replace(row, values={**row.values, "remote_qmgr": name})
