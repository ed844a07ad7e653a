"""Parse one file by itself, so that many files can be parsed in parallel.

This is the entry point of the package. `assemble` combines the files of a queue manager afterwards.
"""

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from pathlib import PurePath
from typing import Final

from clwl_spark.errors import IngestError
from clwl_spark.mq.read.captures import mark_complete_displays, with_captures
from clwl_spark.mq.read.deployments import (
    INSERT,
    Deployment,
    Ini,
    UniformMember,
    expand_inserts,
    split_ini,
)
from clwl_spark.mq.read.keywords import MQ_SYNTAX
from clwl_spark.mq.read.records import (
    DisplayObject,
    Event,
    FileState,
    QmgrHint,
    Reject,
    ScriptCommand,
    SessionStart,
    SkippedOutput,
    has_event,
    of_type,
)
from clwl_spark.mq.read.scan import scan_events
from clwl_spark.mq.read.sections import describe_supplement, read_sections
from clwl_spark.mq.read.state import apply_sections, count_skipped_content, find_actions
from clwl_spark.mq.text.cleaning import split_container_logs

STEM: Final = "{stem}"
FOLDER: Final = "{folder}"
"""In an observer: the file's name without its suffix, and the name of the folder it is in."""

_INSERTS_NEED_QMGR: Final = (
    "the file does not name its queue manager. Specify it with --observer NAME. If the file "
    "applies to every member of a uniform cluster, list the members (--member QM1 --member QM2), "
    "or also ingest the ini file that has the AutoCluster stanza"
)
_UNOWNED: Final = "without a queue manager (specify it with --observer NAME)"


@dataclass(frozen=True, slots=True)
class FileReading:
    """The parsed contents of one file. It is small, because workers pickle it.

    Attributes:
        states: one for each queue manager.
        rejects: those that belong to no queue manager.
        error: set if the file may give rows but names no queue manager.
        needless: its contents counted by kind, if none of them gives a row.
        actions: REFRESH and RESET commands with their first lines, unless `needless` counts them.
        ini: its settings for a uniform cluster.
        script: its text, if it may have to be read again for members of a uniform cluster.
        is_named: the file itself names its queue manager.
        deployment: the queue managers that it creates, and the MQSC that it gives them.
    """

    source: str
    states: tuple[FileState, ...]
    rejects: tuple[Reject, ...]
    error: str = ""
    needless: Mapping[str, int] = field(default_factory=dict)
    actions: Mapping[str, int] = field(default_factory=dict)
    ini: Ini | None = None
    script: str = field(default="", compare=False, repr=False)
    is_named: bool = False
    deployment: Deployment | None = field(default=None, compare=False)

    @property
    def qmgrs(self) -> tuple[str, ...]:
        return tuple(state.qmgr for state in self.states)


def all_states(readings: Iterable[FileReading]) -> list[FileState]:
    return [state for reading in readings for state in reading.states]


def all_qmgrs(readings: Iterable[FileReading]) -> set[str]:
    return {state.qmgr for state in all_states(readings)}


def parse_file(
    text: str, source: str, observer: str | None = None, member: UniformMember | None = None
) -> FileReading:
    """Parse a file of MQSC, a dump, DISPLAY output, REST responses, or any mix of them.

    Problems are returned and not raised, so that a bad file stops no other. `source` is the file's
    name. `observer` is the queue manager of a file that names none (see `expand_observer`).
    `member` is the member of a uniform cluster that runs the file.
    """
    # A combined log, which interleaves the lines of several containers, has one text for each.
    logs = split_container_logs(text, MQ_SYNTAX)
    if logs:
        return _read_container_logs(logs, source, observer)
    ini, rejects, mqsc_text = split_ini(text, source)
    # A plain ini file has no text that could be MQSC.
    if mqsc_text is None:
        return FileReading(source, (), tuple(rejects), ini=ini)
    scanned = scan_events(mqsc_text)
    events = _with_completeness(expand_inserts(scanned, member) if member else scanned)
    reading = _read_events(events, source, observer)
    has_commands = has_event(events, ScriptCommand)
    # The file has ini settings among text that is not MQSC, so do not reject that text.
    if ini and not (has_commands or reading.states or reading.error):
        return FileReading(source, (), tuple(rejects), ini=ini)

    # MQ's output and calls of runmqsc show where they came from, unlike a plain script.
    is_named = has_event(events, SessionStart, QmgrHint, DisplayObject)
    has_inserts = any(
        "+" in script.text and INSERT.search(script.text)
        for script in of_type(events, ScriptCommand)
    )
    if reading.error and has_inserts:
        reading = replace(reading, error=f"{source}: {_INSERTS_NEED_QMGR}")
    # A script without a name is parsed again once its queue manager has been inferred. A named
    # file of a single queue manager is parsed again for each member, if it has variables.
    keeps_text = (has_inserts and len(reading.states) == 1) if is_named else has_commands
    return replace(
        reading,
        rejects=(*rejects, *reading.rejects),
        ini=ini,
        script=text if keeps_text else "",
        is_named=is_named,
    )


def _with_completeness(events: Iterable[Event]) -> list[Event]:
    """Return the events with a record of which DISPLAY commands listed all objects of their type.

    That record later distinguishes an object that does not exist from one that was not displayed.
    """
    return list(with_captures(mark_complete_displays(events)))


def _read_container_logs(
    logs: Mapping[str, tuple[str, list[int]]], source: str, observer: str | None
) -> FileReading:
    """Parse the MQSC output of several containers separately, each for its own queue manager.

    `logs` maps each container to its text, and to the number that each of its lines has in the
    file. `observer` is used only if exactly one container does not name its queue manager.
    """
    events_by_container = {
        name: _with_completeness(
            replace(event, line=lines[event.line - 1]) for event in scan_events(text)
        )
        for name, (text, lines) in logs.items()
    }
    readings = {
        name: _read_events(log_events, source, None)
        for name, log_events in events_by_container.items()
    }
    # A reading has an `error` only if it needs a queue manager and names none.
    nameless = [name for name, part in readings.items() if part.error]
    if observer and len(nameless) == 1:
        readings[nameless[0]] = _read_events(events_by_container[nameless[0]], source, observer)
    elif nameless:
        error = (
            f"{source}: the log of {', '.join(nameless)} does not name its queue manager. Save "
            "each container's log as NAME.log, and use --observer '{stem}'"
        )
        return FileReading(source, (), (), error)

    rejects: list[Reject] = []
    skipped = Counter[str]()
    actions: dict[str, int] = {}
    for part in readings.values():
        rejects += part.rejects
        skipped += Counter(part.needless)
        actions.update(part.actions)
    # The file counts as skipped only if no container gives a row.
    if any(part.states and not part.needless for part in readings.values()):
        skipped.clear()
    states = tuple(all_states(readings.values()))
    return FileReading(
        source, states, tuple(rejects), needless=skipped, actions=actions, is_named=True
    )


def _read_events(events: Sequence[Event], source: str, observer: str | None) -> FileReading:
    """Turn a file's parsed MQSC and output into each queue manager's objects, and rejects."""
    # The counts are empty if anything in the file may give a row.
    skipped_counts = count_skipped_content(events)
    try:
        sections, rejects = read_sections(events, source, expand_observer(observer, source))
    except IngestError as error:
        # The file names no queue manager. That is not an error if it has only optional records.
        skipped_counts = _count_unowned_records(events)
        return FileReading(source, (), (), "" if skipped_counts else str(error), skipped_counts)
    states, invalid_name_rejects = apply_sections(sections, source)
    # Without sections, no queue manager is known, so optional records count as skipped too.
    if not sections:
        skipped_counts = _count_unowned_records(events)
    # The counts of a skipped file already include its REFRESH and RESET commands.
    actions = {} if skipped_counts else find_actions(events)
    all_rejects = (*rejects, *invalid_name_rejects)
    return FileReading(source, tuple(states), all_rejects, needless=skipped_counts, actions=actions)


def _count_unowned_records(events: Sequence[Event]) -> dict[str, int]:
    """Count by kind the skipped contents of a file that names no queue manager.

    Optional records, such as listeners, count as skipped too. The result is {} if the file has an
    object that must be stored, because it then cannot be skipped.
    """
    return count_skipped_content(map(_skip_if_supplement, events))


def _skip_if_supplement(event: Event) -> Event:
    """Turn an optional record, such as a listener, into a note that it lacks a queue manager."""
    name = describe_supplement(event)
    return SkippedOutput(event.line, f"{name} {_UNOWNED}") if name else event


def expand_observer(observer: str | None, source: str) -> str | None:
    """Replace `{stem}` and `{folder}` in an --observer value by parts of a file's path."""
    if observer is None:
        return None
    path = PurePath(source)
    return observer.replace(STEM, path.stem).replace(FOLDER, path.parent.name)
