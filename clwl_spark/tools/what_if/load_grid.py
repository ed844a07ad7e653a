"""The peak hour of each host under each single failure, with the declared limits.

Each `Gauge` is a column of the grid. A whole host's load includes the messages that it forwards as
a gateway.
"""

from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import cached_property
from itertools import chain
from typing import Final, NamedTuple

from clwl_spark.lakehouse.counts.dispositions import format_amount
from clwl_spark.mq.text.lists import join_names
from clwl_spark.mq.text.plurals import counted
from clwl_spark.routing.paths.changes.outages import Outage, OutageKind, list_components
from clwl_spark.routing.paths.engine import Paths
from clwl_spark.rows import Row
from clwl_spark.tools.assertions.intent import LoadLimit
from clwl_spark.tools.assertions.intent_checks.targets import limited_gauge
from clwl_spark.tools.assertions.model import (
    AnyDown,
    ChannelStopped,
    ClusterDown,
    Condition,
    DownClause,
)
from clwl_spark.tools.shared.loads.scenarios import (
    ChannelFrom,
    Estimate,
    Gauge,
    Loaded,
    Loads,
    Peak,
    Risk,
    loads_during,
)
from clwl_spark.tools.shared.loads.traffic import Expired, HourlyPuts

_IDLE: Final = Peak(0.0, None)


class Cell(NamedTuple):
    """A gauge's busiest hour during one failure.

    Attributes:
        usual: its peak without a failure.
        risk: set if the peak is within the limit, but bindings or the order can take it over.
    """

    gauge: Gauge
    peak: Peak
    usual: float
    limit: int | None
    risk: Risk | None = None

    @property
    def headroom(self) -> int | None:
        """The messages per hour that are left under the limit; negative if it is exceeded."""
        return None if self.limit is None else self.limit - round(self.peak.messages)

    @property
    def is_overloaded(self) -> bool:
        return (self.headroom or 0) < 0

    @property
    def utilization(self) -> float:
        """The peak as a fraction of the limit; 0 without one."""
        return 0.0 if self.limit is None else self.peak.messages / max(self.limit, 1)

    @property
    def rise(self) -> float:
        return self.peak.messages - self.usual

    @property
    def text(self) -> str:
        """The peak and the limit, as in "PAY.IN on LDN2 gets 200 messages in an hour, ..."."""
        about = "about " if self.peak.estimates else ""
        messages = format_amount(self.peak.messages)
        limit = f"with a limit of {self.limit:,}"
        return f"{self.gauge} gets {about}{messages} messages in an hour, {limit}"

    def to_json(self) -> Row:
        return {
            **{name: value or None for name, value in self.gauge._asdict().items()},
            "peak": self.peak.messages,
            "hour": self.peak.hour and self.peak.hour.isoformat(),
            "usual": self.usual,
            "limit": self.limit,
            "headroom": self.headroom,
            "is_estimate": bool(self.peak.estimates),
            "at_worst": self.risk and self.risk.messages,
        }


@dataclass(frozen=True)
class LoadGrid:
    """The peak of each gauge without a failure, and during each one.

    Attributes:
        factor: by which the traffic was multiplied.
        usual: every gauge's peak without a failure.
        peaks: for each failure, the peaks that differ from `usual`.
        limits: the declared ones, by gauge.
        risks: by failure and gauge, where it can exceed its lowest limit. None stands for no
            failure, and for each failure that is not in `peaks` for that gauge.
        idle_limits: the texts of those for which no message counts, in any failure.
        expired: as in `HourlyPuts`.
    """

    snapshot_id: str
    factor: float
    usual: Mapping[Gauge, Peak]
    peaks: Mapping[Outage, Mapping[Gauge, Peak]]
    limits: Mapping[Gauge, Sequence[LoadLimit]]
    risks: Mapping[Outage | None, Mapping[Gauge, Risk]]
    idle_limits: Sequence[str] = ()
    expired: Expired | None = None

    def cell(self, failure: Outage | None, gauge: Gauge) -> Cell:
        usual = self.usual[gauge]
        peak = self.peaks[failure].get(gauge, usual) if failure else usual
        limit = _limit_during(self.limits.get(gauge, ()), failure, self.factor)
        is_changed = failure and gauge in self.peaks[failure]
        risk = self.risks[failure if is_changed else None].get(gauge)
        is_open = risk and limit is not None and round(peak.messages) <= limit < risk.messages
        return Cell(gauge, peak, usual.messages, limit, risk if is_open else None)

    def cells(self, failure: Outage | None) -> list[Cell]:
        """Return the cells that a failure changes or overloads, the worst first; all for None."""
        return self._cells[failure]

    @cached_property
    def _cells(self) -> dict[Outage | None, list[Cell]]:
        usual = {gauge: self.cell(None, gauge) for gauge in self.usual}
        by_failure: dict[Outage | None, list[Cell]] = {
            None: sorted(usual.values(), key=_worst_first)
        }
        for failure, peaks in self.peaks.items():
            cells = [self.cell(failure, gauge) for gauge in peaks]
            # A limit for failures can be lower than a peak that this one leaves as it is.
            unchanged = (self.cell(failure, gauge) for gauge in self.limits if gauge not in peaks)
            cells += [
                cell
                for cell in unchanged
                if (cell.is_overloaded and not usual[cell.gauge].is_overloaded)
                or (cell.risk and not usual[cell.gauge].risk)
            ]
            by_failure[failure] = sorted(cells, key=_worst_first)
        return by_failure

    def rising(self, failure: Outage) -> list[Cell]:
        """Return the cells whose peak a failure raises, the worst first."""
        return [cell for cell in self.cells(failure) if cell.rise > 0]

    def traffic_text(self, separator: str = ", ") -> str:
        """Return the words to append to a clause if the traffic was multiplied, or else ""."""
        return f"{separator}with {self.factor:g} times the traffic" if self.factor != 1 else ""

    def overloads(self, failure: Outage | None) -> list[Cell]:
        """Return the overloads that a failure causes or makes worse; for None, the usual ones."""
        return [
            cell
            for cell in self.cells(failure)
            if cell.is_overloaded
            and (not failure or cell.rise > 0 or not self.cell(None, cell.gauge).is_overloaded)
        ]

    @cached_property
    def overloading(self) -> list[Outage]:
        """The failures that overload a gauge, the worst first."""
        worst = {failure: cells[0] for failure in self.peaks if (cells := self.overloads(failure))}
        return sorted(worst, key=lambda failure: (-worst[failure].utilization, failure))

    @property
    def overload_text(self) -> str:
        """A sentence on the worst overload; blank if there is none."""
        if usual := self.overloads(None):
            return f"even without a failure, {usual[0].text}{self.traffic_text()}."
        if not self.overloading:
            return ""
        worst = self.overloading[0]
        count = len(self.overloading)
        subject = counted(count, "failure exceeds", "failures exceed")
        traffic = self.traffic_text(" ")
        return f"{subject} a limit{traffic}. With {worst}, {self.overloads(worst)[0].text}."

    @property
    def risk_text(self) -> str:
        """A sentence on the limit that can be exceeded by the most; blank if there is none."""
        risks = [
            (cell.risk.messages - (cell.limit or 0), cell.risk, cell, failure)
            for failure, cells in self._cells.items()
            for cell in cells
            if cell.risk
        ]
        if not risks:
            return ""
        _, risk, cell, failure = max(risks, key=lambda found: found[0])
        when = f"with {failure}, " if failure else ""
        return (
            f"cannot rule out an overload: {when}{cell.gauge} can get {risk.messages:,} messages "
            f"in an hour, with a limit of {cell.limit:,}. That is because {risk.reason}."
        )

    @property
    def estimate_notes(self) -> list[str]:
        """A sentence for each reason why some peaks are estimates, which names their gauges."""
        gauges: dict[Estimate, set[Gauge]] = defaultdict(set)
        for peaks in (self.usual, *self.peaks.values()):
            for gauge, peak in peaks.items():
                for reason in peak.estimates:
                    gauges[reason].add(gauge)
        return [
            f"The load of {join_names(map(str, gauges[reason]))} is an estimate: {reason}."
            for reason in Estimate
            if reason in gauges
        ]

    @property
    def notes(self) -> list[str]:
        """`estimate_notes`, and a sentence on the hours that are missing."""
        missing = [f"An earlier hour may have been busier: {self.expired}."] if self.expired else []
        risk = [f"clwl {self.risk_text}"] if self.risk_text else []
        return [*self.estimate_notes, *risk, *missing]


def _worst_first(cell: Cell) -> tuple[object, ...]:
    return not cell.is_overloaded, not cell.risk, -cell.utilization, -cell.rise, cell.gauge


def compute_grid(
    paths: Paths,
    traffic: HourlyPuts | None,
    kinds: Iterable[OutageKind],
    limits: Sequence[LoadLimit] = (),
    factor: float = 1.0,
) -> LoadGrid | None:
    """Find each host's busiest hour during the failure of each component of some kinds."""
    if traffic is None:
        return None
    failures = list_components(paths.network).outages(kinds)
    gauges = _Gauges(limits)
    if not limits:
        traffic = replace(traffic, handles=None)  # The stored counts are then enough.
    scenarios = loads_during(paths, traffic, [(), *((failure,) for failure in failures)], factor)
    _, healthy = next(scenarios)
    usual = gauges.peaks(healthy, healthy.messages)
    usual_risks = gauges.risks(healthy, usual)
    risks: dict[Outage | None, Mapping[Gauge, Risk]] = {None: usual_risks}
    peaks = {}
    for (failure,), loads in scenarios:
        altered = gauges.peaks(loads, loads.altered)
        found = gauges.risks(loads, altered)
        risks[failure] = found
        peaks[failure] = {
            gauge: peak
            for gauge, peak in altered.items()
            if peak != usual.get(gauge, _IDLE) or found.get(gauge) != usual_risks.get(gauge)
        }
    # A standby has a gauge only since a failure has sent it messages.
    usual = {gauge: usual.get(gauge, _IDLE) for gauge in sorted(gauges.keys)}
    used = {limit.text for limit in chain.from_iterable(gauges.limits.values())}
    idle = [limit.text for limit in limits if limit.text not in used]
    snapshot_id = paths.network.snapshot_id
    return LoadGrid(snapshot_id, factor, usual, peaks, gauges.limits, risks, idle, traffic.expired)


class _Gauges:
    """Assigns the queues and channels to gauges, as they get their first messages."""

    def __init__(self, limits: Sequence[LoadLimit]) -> None:
        self._declared = limits
        self._gauges_of: dict[Loaded, set[Gauge]] = {}
        self.keys: dict[Gauge, list[Loaded]] = defaultdict(list)
        self.limits: dict[Gauge, list[LoadLimit]] = {}

    def peaks(self, loads: Loads, keys: Iterable[Loaded]) -> dict[Gauge, Peak]:
        """Return the peaks of the gauges that count some queues and channels."""
        gauges = set().union(*map(self._of, keys))
        return {gauge: loads.peak(self.keys[gauge]) for gauge in gauges}

    def risks(self, loads: Loads, gauges: Iterable[Gauge]) -> dict[Gauge, Risk]:
        """Return the worst cases of the gauges that can exceed one of their limits."""
        risks = {}
        for gauge in self.limits.keys() & gauges:
            lowest = min(limit.fact.most for limit in self.limits[gauge])
            if risk := loads.risk(self.keys[gauge], lowest):
                risks[gauge] = risk
        return risks

    def _of(self, key: Loaded) -> set[Gauge]:
        if key in self._gauges_of:
            return self._gauges_of[key]
        gauges = set() if isinstance(key, ChannelFrom) else {Gauge(key.host)}
        for limit in self._declared:
            if gauge := limited_gauge(limit.fact, key):
                gauges.add(gauge)
                if limit not in self.limits.setdefault(gauge, []):
                    self.limits[gauge].append(limit)
        for gauge in gauges:
            self.keys[gauge].append(key)
        self._gauges_of[key] = gauges
        return gauges


def _limit_during(limits: Sequence[LoadLimit], failure: Outage | None, factor: float) -> int | None:
    """Return the most messages per hour that a gauge's limits allow during a failure.

    A host may be allowed more in a failure than usual, so only the limits that fit best apply.
    """
    ranked = []
    for limit in limits:
        fit = _fit(limit.statement.conditions, failure)
        # A limit for more traffic comes before one for less, or a smaller factor could fare worse.
        excess = limit.statement.traffic_factor - factor
        if fit is not None:
            ranked.append((fit, excess < 0, abs(excess), limit.fact.most))
    return min(ranked)[-1] if ranked else None


def _fit(conditions: Sequence[Condition], failure: Outage | None) -> int | None:
    """Rank how well a limit's conditions describe a failure, from 0; None if they exclude it."""
    if not conditions:
        return 2 if failure else 0
    if failure and len(conditions) == 1 and _describes(conditions[0], failure):
        return 0
    # A host that can take so much in any failure of one kind can take it at other times too.
    return 1 if all(isinstance(condition, AnyDown) for condition in conditions) else None


def _describes(condition: Condition, failure: Outage) -> bool:
    match condition:
        case AnyDown():
            return condition.kind == failure.part
        case DownClause():
            return failure == Outage(OutageKind.QMGR, condition.qmgr)
        case ClusterDown():
            return failure == Outage(OutageKind.CLUSTER, condition.cluster)
        case ChannelStopped():
            has_ends = condition.to in (None, failure.to) and condition.on in (None, failure.on)
            is_same = (failure.part, failure.name) == (OutageKind.CHANNEL, condition.channel)
            return is_same and has_ends
