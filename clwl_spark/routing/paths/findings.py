"""The one type of finding, how symptoms are merged into causes, and how findings are ranked."""

import re
from collections import Counter, defaultdict
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field, replace
from enum import IntEnum, auto
from typing import Any, Final, NamedTuple

from clwl_spark.mq.evidence.passages import Evidence
from clwl_spark.mq.text.lists import join_names
from clwl_spark.mq.text.plurals import counted
from clwl_spark.mq.vocabulary import Disposition
from clwl_spark.routing.paths.model import Ending, Fault, Put, StoredCause
from clwl_spark.routing.paths.verdicts import Verdict
from clwl_spark.rows import json_list, sum_by, without_keys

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


class PutNames(NamedTuple):
    """A put's sender and target, without its options. Findings count flows by these."""

    qmgr: str
    object_name: str
    object_qmgr: str
    object_type: str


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
    def names(self) -> PutNames:
        return PutNames(self.qmgr, self.object_name, self.object_qmgr, self.object_type)

    @property
    def put(self) -> Put:
        return Put(self.qmgr, self.object_name, self.object_qmgr, object_type=self.object_type)


def put_names(put: Put) -> PutNames:
    """Return a put's sender and target."""
    return PutNames(put.qmgr, put.object_name, put.object_qmgr, put.object_type)


def affected_flows(puts: Iterable[tuple[Put, float, float]]) -> tuple[AffectedFlow, ...]:
    """Return the share and number of messages that a fault affects, per sender and target.

    Each item of `puts` is (put, affected share, the put's message count).
    """
    shares: dict[Put, float] = defaultdict(float)
    message_counts = {}
    for put, share, messages in puts:
        shares[put] += share
        message_counts[put] = messages

    # Puts that differ only in their options make one flow.
    largest_shares: dict[PutNames, float] = defaultdict(float)
    affected_messages: dict[PutNames, float] = defaultdict(float)
    for put, share in shares.items():
        names = put_names(put)
        largest_shares[names] = max(largest_shares[names], share)
        affected_messages[names] += share * message_counts[put]
    return tuple(
        AffectedFlow(*names, share, affected_messages[names])
        for names, share in largest_shares.items()
    )


def summed_flows(flows: Iterable[AffectedFlow]) -> tuple[AffectedFlow, ...]:
    """Add up, per sender and target, flows that describe different messages."""
    totals: dict[PutNames, AffectedFlow] = {}
    for flow in flows:
        names = flow.names
        total = totals.get(names) or AffectedFlow(*names, share=0.0, messages=0.0)
        totals[names] = AffectedFlow(
            *names,
            share=min(flow.share + total.share, 1.0),
            messages=flow.messages + total.messages,
            estimated=flow.estimated + total.estimated,
        )
    return tuple(totals.values())


class Cause(NamedTuple):
    """A command that is responsible for a finding, or a difference written as a command.

    Attributes:
        line: its first line in `file`; 0 = unknown.
        removed: the file and line are those of the earlier version.
        written: the command at that line, without secrets. Reports quote only this.
        difference: how two versions differ, in words.
        result: the same without the old values; blank if `difference` has none.
    """

    qmgr: str
    command: str
    file: str = ""
    line: int = 0
    removed: bool = False
    written: str = ""
    difference: str = ""
    result: str = ""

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

    def to_json(self) -> dict[str, Any]:
        return without_keys(self._asdict(), ["result"])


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
        keywords: the attributes, such as MAXDEPTH, whose new values a review questions.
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
    keywords: tuple[str, ...] = field(default=(), repr=False)

    @classmethod
    def of(cls, ending: Ending) -> "Finding":
        if ending.is_harm:
            impact = Impact.HARM
        elif ending.is_unknown:
            impact = Impact.UNCLEAR
        else:
            impact = Impact.UNREAD
        fault = ending.fault
        summary, fix = ending.detail_and_fix()
        return cls(
            fault.kind,
            fault.qmgr,
            fault.object,
            summary,
            fix,
            impact,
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
    def _ending_or_blank(self) -> Ending:
        return self.ending or Ending(Disposition.UNKNOWN, qmgr="")

    @property
    def reason(self) -> int:
        """The MQRC of the put that fails, or 0."""
        return self._ending_or_blank.reason

    @property
    def consequence(self) -> str:
        """What a channel does with the failed message; '' if an application made the put."""
        return self._ending_or_blank.consequence

    @property
    def advice(self) -> list[str]:
        """The lines to print under the cause of a failed put."""
        fix = f"fix: {self.fix}"
        return [self.consequence, fix] if self.consequence else [fix]

    @property
    def verdict(self) -> Verdict:
        """This finding's verdict (harm, unknown or ok); ok if the user has accepted it."""
        return Verdict.OK if self.accepted else self.impact.verdict

    @property
    def senders(self) -> list[str]:
        return sorted({flow.qmgr for flow in self.flows})

    @property
    def name(self) -> str:
        """The faulty object as `NAME on QMGR`, or the kind of finding if neither is known."""
        names = dict.fromkeys((self.object, self.qmgr))  # The object can be the queue manager.
        return " on ".join(filter(None, names)) or self.kind

    @property
    def counts(self) -> dict[str, int]:
        """How many messages, flows and log entries this fault affects, by the keys of `_UNITS`."""
        flows = self.counted or self.flows
        return {
            "recorded_messages": self.recorded or round(sum(flow.messages for flow in flows)),
            "estimated_messages": round(sum(flow.estimated for flow in flows)),
            "undelivered_messages": self.held,
            "flows": len(self.flows),
            "log_entries": self.entries,
        }

    @property
    def sizes(self) -> list[str]:
        """How much this fault affects, as phrases for display such as "3 log entries"."""
        return [counted(count, *_UNITS[unit]) for unit, count in self.counts.items() if count]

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
        return any(flow.names == names for flow in self.flows)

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
            "root_causes": _as_dicts(sorted(self.root_causes)),
            "applications": list(self.applications[:MAX_LISTED]),
            "flow_count": len(self.flows),
            "counts": self.counts,
            "flows": _as_dicts(self.flows[:MAX_LISTED]),
            "evidence": _as_dicts(self.evidence[:MAX_LISTED]),
        }

    def to_put_json(self) -> dict[str, Any]:
        """Return the finding as an item of `causes` in the JSON of `explain` and `trace`.

        Its keys are `PUT_CAUSE_KEYS`.
        """
        ending = self._ending_or_blank
        return {
            "reason": self.reason,
            "step": ending.cause,
            "object": self.object,
            "text": self.summary,
            "fix": self.fix,
            "dead_letter_queue": ending.queue or None,
            "consequence": self.consequence,
            "key": self.key,
        }

    def to_change_json(self) -> dict[str, Any]:
        """Return the finding as an item of `findings` in the JSON of `review` and `what-if`."""
        return {
            "kind": str(self.kind),
            "key": self.key,
            "verdict": self.verdict.value,
            "accepted": self.accepted,
            "accept": list(self.accept),
            "text": self.summary,
            "qmgr": self.qmgr,
            "object": self.object,
            "causes": json_list(self.causes),
            "senders": self.senders,
            "messages": self.messages,
            "counts": self.counts,
            "path": list(self.path),
            "fix": self.fix,
            "confirm": self.confirm,
            "safe_order": json_list(self.safe_order),
            "flows": [flow.put.to_json() for flow in self.flows],
        }


def _as_dicts(records: Iterable[NamedTuple]) -> list[dict[str, Any]]:
    return [record._asdict() for record in records]


def finding_sort_key(finding: Finding) -> tuple[Any, ...]:
    """Return the key that ranks findings by impact, then size, with accepted ones last."""
    counts = finding.counts
    messages = max(finding.held, counts["recorded_messages"] + counts["estimated_messages"])
    largest_first = (-messages, -len(finding.flows))
    return (
        finding.accepted,
        finding.impact,
        largest_first,
        -finding.depth,
        not finding.established,
        -finding.entries,
        (finding.qmgr, finding.object, finding.kind),
    )


def merge_and_rank(findings: Iterable[Finding]) -> list[Finding]:
    """Merge findings that are symptoms into the finding of their cause, and sort by impact."""
    merged = [_merge_group(group) for group in _group_by_cause(findings)]
    return sorted(merged, key=finding_sort_key)


_Group = list[Finding]
"""The finding of a cause, followed by the findings that it absorbs."""


def _group_by_cause(findings: Iterable[Finding]) -> list[_Group]:
    groups: list[_Group] = []
    by_subject: dict[tuple[str, ...], list[_Group]] = defaultdict(list)
    deepest_first = sorted(
        findings, key=lambda finding: (-finding.depth, finding_sort_key(finding))
    )
    for finding in deepest_first:
        related = (group for subject in finding.subjects for group in by_subject[subject])
        group = next(
            (
                group
                for group in related
                if group[0].depth > finding.depth or group[0].kind == finding.kind
            ),
            None,
        )
        if group is None:
            group = []
            groups.append(group)
        group.append(finding)
        # A subject keeps only its first group of each kind.
        for subject in (*finding.subjects, *finding.explains):
            if all(other[0].kind != group[0].kind for other in by_subject[subject]):
                by_subject[subject].append(group)
    return groups


def _combined_flows(
    findings: Iterable[Finding], exact: Iterable[AffectedFlow]
) -> list[AffectedFlow]:
    """List the distinct flows, most messages first. One in `exact` replaces the findings' own."""
    # Several findings can describe the same messages, so a put keeps only its largest share.
    flows = [flow for finding in findings for flow in finding.flows]
    flows.sort(key=lambda flow: flow.share)
    last_by_names = {flow.names: flow for flow in (*flows, *exact)}
    return sorted(
        last_by_names.values(),
        key=lambda flow: (-flow.messages - flow.estimated, -flow.share, flow),
    )


def _merge_group(group: _Group) -> Finding:
    cause, *absorbed = group
    impact = min(finding.impact for finding in group)

    # A message ends only once, so the findings about endings add up.
    about_endings = [
        finding for finding in group if finding.root_causes and finding.impact == impact
    ]
    ended = summed_flows(flow for finding in about_endings for flow in finding.flows)
    flows = _combined_flows(group, ended)
    # Messages that only take another route do not count among those that do not arrive.
    failing = _combined_flows(
        (finding for finding in group if finding.impact != Impact.DIVERTED), ended
    )

    summary = cause.summary
    same_kind = [finding for finding in absorbed if finding.kind == cause.kind]
    if others := {finding.name for finding in same_kind} - {cause.name}:
        summary += f" This also concerns {join_names(others)}."
    counted_flows = ended
    if impact == Impact.HARM:
        counted_flows = ended or tuple(failing)
        affected = round(sum(flow.messages for flow in flows))
        lost = round(sum(flow.messages for flow in failing))
        if 0 < lost < affected:
            summary += (
                f" It also diverts {affected - lost:,} of the recorded messages to other instances."
            )
    # Findings of different kinds may see the same undelivered messages.
    held = sum_by((finding.kind, finding.held) for finding in group)
    lasting_fixes = dict.fromkeys(
        finding.lasting for finding in group if finding.lasting not in cause.fix
    )
    also_on = {finding.qmgr for finding in same_kind}
    also_on.update(qmgr for finding in group for qmgr in finding.also_on)
    return replace(
        cause,
        fix=" ".join([cause.fix, *lasting_fixes]),
        summary=summary,
        impact=impact,
        counted=counted_flows,
        root_causes=frozenset(stored for finding in group for stored in finding.root_causes),
        evidence=tuple(dict.fromkeys(line for finding in group for line in finding.evidence)),
        flows=tuple(flows),
        held=max(held.values()),
        entries=sum(finding.entries for finding in group),
        also_on=frozenset(also_on),
    )


def evidence_in(row: Mapping[str, Any], text: str) -> tuple[Evidence, ...]:
    """Return the file and line that a configuration row was read from, as a fault's evidence.

    The tuple has one item, which quotes `text`, or none if the row is empty.
    """
    if not row:
        return ()
    source = row.get("source") or ""
    # A source is usually `file:line`, which a remark can follow after a comma.
    if match := re.fullmatch(r"(.*):(\d+)(?:,.*)?", source):
        file, line = match.groups()
        return (Evidence(file, int(line), text),)
    return (Evidence(source, 0, text),)


def as_sentence(text: str) -> str:
    """Add a period to a clause, and capitalize it unless it may start with an MQ name."""
    first_word = text.partition(" ")[0]
    if first_word in _OPENERS:
        text = text[0].upper() + text[1:]
    return text.removesuffix(".") + "."


@dataclass(frozen=True, slots=True)
class Applications:
    """The messages of each application, by (cause, queue manager, object) of `hop_endings`."""

    by_cause: Mapping[tuple[str, ...], Counter[str]] = field(default_factory=dict)

    def meeting(self, causes: Iterable[tuple[str, ...]]) -> tuple[str, ...]:
        """Return the applications whose messages met any of the causes, most affected first."""
        counts: Counter[str] = Counter()
        for cause in self.by_cause.keys() & causes:
            counts += self.by_cause[cause]
        return tuple(sorted(counts, key=lambda application: (-counts[application], application)))
