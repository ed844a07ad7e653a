"""The entrance of this package: `read_states` reads one text by itself.

So many files can be read side by side; what texts of a queue manager come to together is settled
afterwards (`snapshots.qmgr_update`).
"""

from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from pathlib import PurePath
from typing import Final

from clwl_spark.errors import IngestError
from clwl_spark.mq.read.captures import with_captures, with_questions
from clwl_spark.mq.read.deployments import INSERT, Deployment, Ini, Member, expand, split_ini
from clwl_spark.mq.read.keywords import MQ_SYNTAX
from clwl_spark.mq.read.records import (
    DisplayObject,
    Event,
    Hint,
    Reject,
    Script,
    SessionStart,
    SkippedPiece,
    TextState,
)
from clwl_spark.mq.read.scan import scan
from clwl_spark.mq.read.sections import read_sections, supplement
from clwl_spark.mq.read.state import actions, gather, needless
from clwl_spark.text.cleaning import container_logs

STEM: Final = "{stem}"
FOLDER: Final = "{folder}"
"""In an observer: the file's name without its suffix, and the name of the folder it is in."""

_WHOSE_INSERTS: Final = (
    "the file does not name its queue manager. Specify it with --observer NAME. If the file "
    "applies to every member of a uniform cluster, list the members (--member QM1 --member QM2), "
    "or also ingest the ini file that has the AutoCluster stanza"
)
_UNOWNED: Final = "without a queue manager (specify it with --observer NAME)"


@dataclass(frozen=True, slots=True)
class FileReading:
    """What one text says by itself: small, and fit to be pickled.

    Args:
        source: the text's name.
        states: what it says of each queue manager.
        rejects: the pieces that are of no queue manager.
        error: the text says something, but not of which queue manager; '' = it does.
        needless: what it holds, by kind, where nothing of it gives a row.
        actions: commands that act on a running queue manager, each with its first line; of a
            needless text they are in `needless`.
        ini: its settings for a uniform cluster.
        script: its text, if it may have to be read again for members of a uniform cluster.
        is_named: the text itself names its queue manager.
        deployment: the queue managers that it creates, and the MQSC that it gives them.
    """

    source: str
    states: tuple[TextState, ...]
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
        """The queue managers whose text it is, in order of appearance."""
        return tuple(state.qmgr for state in self.states)


def read_states(
    text: str, source: str, observer: str | None = None, member: Member | None = None
) -> FileReading:
    """Read one text by itself; nothing is raised, so that a bad file stops no other.

    Args:
        text: MQSC commands, a dmpmqcfg dump, output of DISPLAY commands, answers of the REST
            interface, or several of them.
        source: its name, for `source` and rejects.
        observer: the queue manager of a text that names none; `{stem}` and `{folder}` in it stand
            for parts of `source`.
        member: the member of a uniform cluster that runs the text.

    Returns:
        What it says of each queue manager: only attributes that rows are made of.

    Source: CONTRACT, "What MQ's texts become".
    """
    if logs := container_logs(text, MQ_SYNTAX):
        return _read_logs(logs, source, observer)
    ini, rejects, rest = split_ini(text, source)
    if rest is None:
        return FileReading(source, (), tuple(rejects), ini=ini)
    scanned = scan(rest)
    events = list(with_captures(with_questions(expand(scanned, member) if member else scanned)))
    reading = _read_events(events, source, observer)
    scripts = [x for x in events if isinstance(x, Script)]
    if ini and not (scripts or reading.states or reading.error):
        return FileReading(source, (), tuple(rejects), ini=ini)
    is_named = any(isinstance(x, SessionStart | Hint | DisplayObject) for x in events)
    has_inserts = any(INSERT.search(x.text) for x in scripts if "+" in x.text)
    is_script = (has_inserts and len(reading.states) == 1) if is_named else bool(scripts)
    if reading.error and has_inserts:
        reading = replace(reading, error=f"{source}: {_WHOSE_INSERTS}")
    return replace(
        reading,
        rejects=(*rejects, *reading.rejects),
        ini=ini,
        script=text if is_script else "",
        is_named=is_named,
    )


def _read_logs(
    logs: Mapping[str, tuple[str, list[int]]], source: str, observer: str | None
) -> FileReading:
    """Read each container's log by itself, so that none takes another's queue manager."""
    events = {
        name: [
            *with_captures(with_questions(replace(x, line=lines[x.line - 1]) for x in scan(text)))
        ]
        for name, (text, lines) in logs.items()
    }
    parts = {name: _read_events(own, source, None) for name, own in events.items()}
    nameless = [name for name, part in parts.items() if part.error]
    if observer and len(nameless) == 1:
        parts[nameless[0]] = _read_events(events[nameless[0]], source, observer)
    elif nameless:
        error = (
            f"{source}: the log of {', '.join(nameless)} does not name its queue manager. Save "
            "each container's log as NAME.log, and use --observer '{stem}'"
        )
        return FileReading(source, (), (), error)
    states = tuple(y for x in parts.values() for y in x.states)
    is_needless = all(x.needless or not x.states for x in parts.values())
    return FileReading(
        source,
        states,
        tuple(y for x in parts.values() for y in x.rejects),
        needless=sum((Counter(x.needless) for x in parts.values() if is_needless), Counter[str]()),
        actions={name: line for x in parts.values() for name, line in x.actions.items()},
        is_named=True,
    )


def _read_events(events: Sequence[Event], source: str, observer: str | None) -> FileReading:
    unneeded = needless(events)
    try:
        sections, rejects = read_sections(events, source, observer_of(observer, source))
    except IngestError as error:
        unneeded = _unowned(events)
        return FileReading(source, (), (), "" if unneeded else str(error), unneeded)
    states, nameless = gather(sections, source)
    if not sections:
        unneeded = _unowned(events)
    acts = {} if unneeded else actions(events)
    refused = (*rejects, *nameless)
    return FileReading(source, tuple(states), refused, needless=unneeded, actions=acts)


def _unowned(events: Sequence[Event]) -> dict[str, int]:
    """Count the records of a file without a queue manager; empty if it cannot be skipped."""
    return needless(
        SkippedPiece(x.line, f"{name} {_UNOWNED}") if (name := supplement(x)) else x for x in events
    )


def observer_of(observer: str | None, source: str) -> str | None:
    """The queue manager that a pattern makes of a file's path: `{stem}`, `MQ.{folder}`, QM1."""
    if observer is None:
        return None
    path = PurePath(source)
    return observer.replace(STEM, path.stem).replace(FOLDER, path.parent.name)
