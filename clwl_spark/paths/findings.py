"""The one type of finding, how symptoms are merged into causes, and how findings are ranked."""

import re
from collections import Counter, defaultdict
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field, replace
from enum import IntEnum, auto
from typing import Any, Final, NamedTuple

from clwl_spark.mq.evidence.passages import Evidence
from clwl_spark.paths.model import Ending, Fault, Put, StoredCause
from clwl_spark.paths.verdicts import Verdict
from clwl_spark.text.lists import join_names

MAX_LISTED: Final = 20
"""Evidence and flows that a finding's JSON lists. Its counts cover all of them."""

PUT_CAUSE_KEYS: Final = (
    "reason", "step", "object", "text", "fix", "dead_letter_queue", "consequence", "key",
)  # fmt: skip

_UNITS: Final = {
    "recorded_messages": ("recorded message", "recorded messages"),
    "estimated_messages": ("estimated message", "estimated messages"),
    "undelivered_messages": ("message seen undelivered", "messages seen undelivered"),
    "flows": ("flow", "flows"),
    "log_entries": ("log entry", "log entries"),
}
# The first words of clauses that are not names, and so may be capitalized.
_OPENERS: Final = frozenset(
    "a advertise change channel check correct define find ingest leave listener look make no "  # noqa: SIM905
    "nothing open raise remove restore run set share start test the transmission unless use".split()
)


class Impact(IntEnum):
    """What a finding means for messages, most important first."""

    HARM = auto()  # Messages do not arrive.
    UNREAD = auto()  # They arrive on a queue that nothing reads.
    SUSPECTED = auto()  # Something failed, but it may not affect messages now.
    DIVERTED = auto()  # Messages arrive, but an instance does not get its share.
    RISK = auto()  # Messages arrive, until something else happens.
    UNCLEAR = auto()  # The input does not show whether it matters.
    RECOVERED = auto()
    NOISE = auto()  # Worth knowing but harmless, such as clients that disconnect.
    UNUSED = auto()  # A broken object that no known put uses.

    @property
    def is_cause(self) -> bool:
        """Whether this severity is high enough for `clwl diagnose` to list a fault as a cause."""
        return self <= Impact.RISK

    @property
    def verdict(self) -> Verdict:
        """The verdict on message delivery (harm, unknown or ok) for a fault of this severity."""
        if self in (Impact.SUSPECTED, Impact.UNCLEAR):
            return Verdict.UNKNOWN
        return Verdict.HARM if self == Impact.HARM else Verdict.OK


class Depth(IntEnum):
    """How close a finding is to the root of a problem."""

    EFFECT = -1  # Messages wait.
    SYMPTOM = 0  # A channel retries.
    HINT = 1  # The partner rejected something.
    ERROR = 2  # MQ stated what failed.
    DEFINITION = 3  # The attribute at fault is known.
    CONFIRMED = 4  # It is known, and explains a failure that was observed.


class AffectedFlow(NamedTuple):
    """A put, the share of its messages that a finding affects, and their number if it is known.

    `estimated` counts further messages that it would affect, such as those of other snapshots.
    """

    qmgr: str
    object_name: str
    object_qmgr: str
    object_type: str
    share: float
    messages: float
    estimated: float = 0.0

    @property
    def put(self) -> Put:
        """The affected put's queue manager and target, as a `Put` with default options."""
        return Put(self.qmgr, self.object_name, self.object_qmgr, object_type=self.object_type)


def put_names(put: Put) -> tuple[str, str, str, str]:
    """Return a put's (queue manager, object name, object queue manager, object type)."""
    return put.qmgr, put.object_name, put.object_qmgr, put.object_type


def affected_flows(puts: Iterable[tuple[Put, float, float]]) -> tuple[AffectedFlow, ...]:
    """Return the share and number of messages that a fault affects, per sender and target.

    Each item of `puts` is (put, affected share, the put's message count).
    """
    shares: dict[Put, float] = defaultdict(float)
    recorded = {}
    for put, share, messages in puts:
        shares[put], recorded[put] = shares[put] + share, messages
    flows: dict[tuple[str, str, str, str], tuple[float, float]] = {}
    for put, share in shares.items():
        names = put_names(put)
        largest, messages = flows.get(names, (0.0, 0.0))
        flows[names] = (max(largest, share), messages + share * recorded[put])
    return tuple(AffectedFlow(*names, *sizes) for names, sizes in flows.items())


def summed_flows(flows: Iterable[AffectedFlow]) -> tuple[AffectedFlow, ...]:
    """Add up, per sender and target, flows that describe different messages."""
    sums: dict[tuple[str, str, str, str], AffectedFlow] = {}
    for x in flows:
        y = sums.get(x[:4]) or AffectedFlow(*x[:4], 0.0, 0.0)
        sizes = (min(x.share + y.share, 1.0), x.messages + y.messages, x.estimated + y.estimated)
        sums[x[:4]] = AffectedFlow(*x[:4], *sizes)
    return tuple(sums.values())


class Cause(NamedTuple):
    """A command that is responsible for a finding, or a difference written as a command.

    Attributes:
        line: its first line in `file`; 0 = unknown.
        removed: the file and line are those of the earlier version.
        written: the command at that line, without secrets. Reports quote only this.
        difference: how two versions differ, in words.
    """

    qmgr: str
    command: str
    file: str = ""
    line: int = 0
    removed: bool = False
    written: str = ""
    difference: str = ""

    @property
    def origin(self) -> "Cause":
        """A copy of this MQSC command, with no queue manager if its script line is known.

        It is the key for grouping the runs of one script line on several queue managers.
        """
        return self._replace(qmgr="") if self.line else self

    @property
    def location(self) -> str:
        """The `file:line` of the MQSC command that causes a finding, as far as it is known."""
        location = f"{self.file}:{self.line}" if self.line else self.file
        return f"{location} (removed)" if location and self.removed else location


@dataclass(frozen=True, slots=True)
class Finding:
    """Something that is wrong with one object.

    Attributes:
        kind: the gate or the kind of error.
        qmgr: the queue manager of the object; '' = unknown, or several.
        object: the queue, channel, topic or cluster.
        summary: what is wrong, with the deciding values.
        fix: what to do.
        impact: what it means for messages.
        established: the evidence proves it. Otherwise it is only likely.
        confirm: the one command that would settle it.
        evidence: where the input shows it.
        flows: the puts that it affects.
        held: messages that were seen waiting or dead-lettered.
        entries: log entries that report it.
        may_be_deliberate: administrators also configure this on purpose.
        retry: whether a put that was seen to fail now "fails" or "succeeds"; None = unknown.
        depth: how close it is to the root.
        subjects: what it is about, such as ("channel", "TO.QM1"). Of the findings with a common
            subject, the deepest absorbs the shallower ones and those of its own kind.
        explains: further subjects whose findings it absorbs, without being absorbed through them.
        also_on: the queue managers of the findings of its own kind that it has absorbed.
        recorded: the messages that it affects, where that is not the sum of its flows.
        causes: the commands of a change that are responsible.
        path: the hops of the first flow, in words.
        safe_order: a script's commands, in an order in which no message fails.
        accepted: the user has declared it intended, so it does not count in the verdict.
        lasting: what keeps the fault from returning. It is added to the fix, also after a merge.
        fault: its identity, if that is more than its kind, queue manager and object.
        ending: how the messages end, if it is the root cause of an ending.
        root_causes: the causes under which `hop_endings` stores its messages.
        counted: the flows whose messages count, if others are only diverted or in doubt.
        applications: those that put the routed messages which met it, most affected first.
    """

    kind: str
    qmgr: str
    object: str
    summary: str
    fix: str
    impact: Impact = Impact.HARM
    established: bool = True
    confirm: str = ""
    evidence: tuple[Evidence, ...] = ()
    flows: tuple[AffectedFlow, ...] = ()
    held: int = 0
    entries: int = 0
    may_be_deliberate: bool = False
    retry: str | None = None
    depth: Depth = field(default=Depth.DEFINITION, repr=False)
    subjects: tuple[tuple[str, ...], ...] = field(default=(), repr=False)
    explains: tuple[tuple[str, ...], ...] = field(default=(), repr=False)
    also_on: frozenset[str] = field(default=frozenset(), repr=False)
    recorded: int = 0
    causes: tuple[Cause, ...] = ()
    path: tuple[str, ...] = ()
    safe_order: tuple[Cause, ...] = ()
    accepted: bool = False
    lasting: str = field(default="", repr=False)
    fault: Fault | None = field(default=None, repr=False)
    ending: Ending | None = field(default=None, repr=False, compare=False)
    root_causes: frozenset[StoredCause] = field(default=frozenset(), repr=False)
    counted: tuple[AffectedFlow, ...] = field(default=(), repr=False)
    applications: tuple[str, ...] = ()

    @classmethod
    def of(cls, ending: Ending) -> "Finding":
        """Return the root cause of an ending."""
        fault, impact = ending.fault, Impact.UNCLEAR if ending.is_unknown else Impact.UNREAD
        return cls(
            *fault[:3],
            *ending.detail_and_fix(),
            Impact.HARM if ending.is_harm else impact,
            established=not ending.is_unknown,
            fault=fault,
            ending=ending,
        )

    @property
    def identity(self) -> Fault:
        """The kind of fault, its object and the value at fault."""
        return self.fault or Fault(str(self.kind), self.qmgr, self.object)

    @property
    def key(self) -> str:
        """The identity as text. It does not depend on files, line numbers or message counts."""
        return self.identity.key

    @property
    def accept(self) -> tuple[str, ...]:
        """The values for --accept that declare it intended; none if it is only information."""
        return () if self.impact.verdict == Verdict.OK else (self.key,)

    @property
    def reason(self) -> int:
        """The MQRC of the put that fails, or 0."""
        return self.ending.reason if self.ending else 0

    @property
    def consequence(self) -> str:
        """What a channel does with the failed message; '' if an application made the put."""
        return self.ending.consequence if self.ending else ""

    @property
    def advice(self) -> list[str]:
        """The lines to print under the cause of a failed put."""
        return [*filter(None, [self.consequence]), f"fix: {self.fix}"]

    @property
    def verdict(self) -> Verdict:
        """This finding's verdict (harm, unknown or ok); ok if the user has accepted it."""
        return Verdict.OK if self.accepted else self.impact.verdict

    @property
    def senders(self) -> list[str]:
        """The queue managers on which the affected puts are made."""
        return sorted({x.qmgr for x in self.flows})

    @property
    def name(self) -> str:
        """The faulty object as `NAME on QMGR`, or the kind of finding if neither is known."""
        return " on ".join(filter(None, (self.object, self.qmgr))) or self.kind

    @property
    def counts(self) -> dict[str, int]:
        """A dict of how many messages, sender-target pairs and log entries this fault affects."""
        flows = self.counted or self.flows
        recorded = self.recorded or round(sum(x.messages for x in flows))
        estimated = round(sum(x.estimated for x in flows))
        sizes = (recorded, estimated, self.held, len(self.flows), self.entries)
        return dict(zip(_UNITS, sizes, strict=True))

    @property
    def sizes(self) -> list[str]:
        """How much this fault affects, as phrases for display such as "3 log entries"."""
        return [f"{n:,} {_UNITS[unit][n != 1]}" for unit, n in self.counts.items() if n]

    @property
    def messages(self) -> int:
        """The number of messages this fault affects: seen stuck or recorded, whichever is more."""
        return max(self.held, self.counts["recorded_messages"])

    @property
    def is_estimate(self) -> bool:
        """Whether no message has met this fault, and only estimated ones would."""
        is_seen = self.messages or self.entries or self.retry
        return bool(self.counts["estimated_messages"]) and not is_seen

    def concerns(self, put: Put) -> bool:
        """Return whether this fault affects puts with the same sender and target as `put`."""
        names = put_names(put)
        return any(x[:4] == names for x in self.flows)

    def to_json(self) -> dict[str, Any]:
        """Return the finding as an item of `causes` in the JSON of a diagnosis or validation."""
        return {
            "kind": self.kind,
            "key": self.key,
            "qmgr": self.qmgr,
            "object": self.object,
            "summary": self.summary,
            "fix": self.fix,
            "impact": self.impact.name.lower(),
            "certainty": "established" if self.established else "likely",
            "confirm": self.confirm,
            "may_be_deliberate": self.may_be_deliberate,
            "retry": self.retry,
            "messages": self.messages,
            "root_causes": [x._asdict() for x in sorted(self.root_causes)],
            "applications": [*self.applications[:MAX_LISTED]],
            "flow_count": len(self.flows),
            "counts": self.counts,
            "flows": [x._asdict() for x in self.flows[:MAX_LISTED]],
            "evidence": [x._asdict() for x in self.evidence[:MAX_LISTED]],
        }

    def to_put_json(self) -> dict[str, Any]:
        """Return the finding as an item of `causes` in the JSON of `explain` and `trace`."""
        step, queue = (self.ending.cause, self.ending.queue) if self.ending else ("", "")
        values = (self.reason, step, self.object, self.summary, self.fix, queue or None)
        return dict(zip(PUT_CAUSE_KEYS, (*values, self.consequence, self.key), strict=True))

    def to_change_json(self) -> dict[str, Any]:
        """Return the finding as an item of `findings` in the JSON of `review` and `what-if`."""
        return {
            "kind": str(self.kind),
            "key": self.key,
            "verdict": self.verdict.value,
            "accepted": self.accepted,
            "accept": [*self.accept],
            "text": self.summary,
            "qmgr": self.qmgr,
            "object": self.object,
            "causes": [x._asdict() for x in self.causes],
            "senders": self.senders,
            "messages": self.messages,
            "counts": self.counts,
            "path": [*self.path],
            "fix": self.fix,
            "confirm": self.confirm,
            "safe_order": [x._asdict() for x in self.safe_order],
            "flows": [x.put.to_json() for x in self.flows],
        }


def finding_sort_key(x: Finding) -> tuple[Any, ...]:
    """Return the key that ranks findings by impact, then size, with accepted ones last."""
    counts = x.counts
    messages = max(x.held, counts["recorded_messages"] + counts["estimated_messages"])
    size, names = (-messages, -len(x.flows)), (x.qmgr, x.object, x.kind)
    return x.accepted, x.impact, size, -x.depth, not x.established, -x.entries, names


def worst_verdict(findings: Iterable[Finding]) -> Verdict:
    """Return the worst verdict among findings: harm, then unknown, then ok."""
    return min((x.verdict for x in findings), key=[*Verdict].index, default=Verdict.OK)


def merge_and_rank(findings: Iterable[Finding]) -> list[Finding]:
    """Merge findings that are symptoms into the finding of their cause, and sort by impact."""
    groups: list[list[Finding]] = []
    by_subject: dict[tuple[str, ...], list[list[Finding]]] = defaultdict(list)
    for finding in sorted(findings, key=lambda x: (-x.depth, finding_sort_key(x))):
        related = (group for subject in finding.subjects for group in by_subject[subject])
        group = next(
            (x for x in related if x[0].depth > finding.depth or x[0].kind == finding.kind), []
        )
        if not group:
            groups.append(group)
        group.append(finding)
        for subject in (*finding.subjects, *finding.explains):
            if all(x[0].kind != group[0].kind for x in by_subject[subject]):
                by_subject[subject].append(group)
    return sorted(map(_merge_group, groups), key=finding_sort_key)


def _combined_flows(
    findings: Iterable[Finding], exact: Iterable[AffectedFlow] = ()
) -> list[AffectedFlow]:
    """List the distinct sender-target pairs that some faults affect, most messages first."""
    # Several findings can describe the same messages, so a put keeps only its largest share.
    every = sorted((flow for x in findings for flow in x.flows), key=lambda x: x.share)
    distinct = {x[:4]: x for x in (*every, *exact)}.values()
    return sorted(distinct, key=lambda x: (-x.messages - x.estimated, -x.share, x))


def _merge_group(group: list[Finding]) -> Finding:
    """Merge related findings into the first, with the worst impact and all their evidence."""
    impact = min(x.impact for x in group)
    # A message ends only once, so the findings about endings add up.
    ended = summed_flows(y for x in group if x.root_causes and x.impact == impact for y in x.flows)
    flows = _combined_flows(group, ended)
    first = group[0]
    others = join_names({x.name for x in group if x.kind == first.kind} - {first.name})
    lasting = dict.fromkeys(x.lasting for x in group if x.lasting not in first.fix)
    summary = f"{first.summary} This also concerns {others}." if others else first.summary
    # Messages that only take another route do not count among those that do not arrive.
    failing = _combined_flows((x for x in group if x.impact != Impact.DIVERTED), ended)
    lost, every = (round(sum(x.messages for x in part)) for part in (failing, flows))
    if impact == Impact.HARM and 0 < lost < every:
        summary += f" It also diverts {every - lost:,} of the recorded messages to other instances."
    return replace(
        first,
        fix=" ".join([first.fix, *lasting]),
        summary=summary,
        impact=impact,
        counted=ended or tuple(failing if impact == Impact.HARM else ()),
        root_causes=frozenset(y for x in group for y in x.root_causes),
        evidence=tuple(dict.fromkeys(line for x in group for line in x.evidence)),
        flows=tuple(flows),
        held=max(sum(x.held for x in group if x.kind == y) for y in {x.kind for x in group}),
        entries=sum(x.entries for x in group),
        also_on=frozenset(x.qmgr for x in group[1:] if x.kind == first.kind).union(
            *(x.also_on for x in group)
        ),
    )


def evidence_in(row: Mapping[str, Any], text: str) -> tuple[Evidence, ...]:
    """Return the file and line that a configuration row was read from, as a fault's evidence.

    The tuple has one item, which quotes `text`, or none if the row is empty.
    """
    source = row.get("source") or ""
    if found := re.fullmatch(r"(.*):(\d+)(?:,.*)?", source):
        return (Evidence(found[1], int(found[2]), text),)
    return (Evidence(source, 0, text),) if row else ()


def as_sentence(text: str) -> str:
    """Add a period to a clause, and capitalize it unless it may start with an MQ name."""
    first = text.partition(" ")[0]
    return (text[0].upper() + text[1:] if first in _OPENERS else text).removesuffix(".") + "."


@dataclass(frozen=True, slots=True)
class Applications:
    """The messages of each application, by (cause, queue manager, object) of `hop_endings`."""

    by_cause: Mapping[tuple[str, ...], Counter[str]] = field(default_factory=dict)

    def meeting(self, causes: Iterable[tuple[str, ...]]) -> tuple[str, ...]:
        """Return the applications whose messages met any of the causes, most affected first."""
        counts = sum((self.by_cause[x] for x in self.by_cause.keys() & causes), Counter[str]())
        return tuple(sorted(counts, key=lambda x: (-counts[x], x)))
