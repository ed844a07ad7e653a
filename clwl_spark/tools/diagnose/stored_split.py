"""Take one put's real split, and a host that was catching up, from the view `host_shares`.

`choosing` has the hops of the put that have more than one host.

Source: SEMANTICS 5 and C1. A balancing history outlasts a change to a queue, so the past cannot be
routed again from an empty one.
"""

from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime
from math import isclose

from clwl_spark.checks.splits import Split, arrival_shares
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.mq.text.plurals import counted
from clwl_spark.routing.paths.findings import Depth, Finding, Impact
from clwl_spark.routing.paths.flows import Flow
from clwl_spark.routing.paths.model import Hop, Put
from clwl_spark.routing.paths.put_plans import EXPECTED_SHARE
from clwl_spark.rows import sum_by
from clwl_spark.snapshots.catalog import snapshot_catalog
from clwl_spark.tables import OUTCOMES, ROUTE_PLANS
from clwl_spark.tables import columns as c
from clwl_spark.tables.timestamps import from_epoch_micros
from clwl_spark.time_options import TimeSpan
from clwl_spark.tools.shared.host_shares import HostShare, HostShares, ShareReason, read_host_shares


def hop_weights(hop: Hop) -> dict[str, float]:
    """Return each next queue manager's share of a hop, by the weights."""
    return sum_by(
        (route[c.DEST_QMGR], route[EXPECTED_SHARE]) for route in hop.routes if route[EXPECTED_SHARE]
    )


def is_limited(hop: Hop) -> bool:
    """Return whether CLWLMRUC applies. Nothing else leaves a valid route without a share."""
    return not all(route[EXPECTED_SHARE] for route in hop.routes)


@dataclass(frozen=True, slots=True)
class StoredSplit:
    """The shares of a put's latest messages that had the same routes as it has now."""

    rows: Sequence[HostShare]

    @property
    def messages(self) -> int:
        """The number of the put's messages. A forwarded one counts only at its last hop."""
        return round(sum(row.arrived + row.waiting + row.failed + row.unknown for row in self.rows))

    @property
    def has_bound(self) -> bool:
        """Whether any message followed an earlier binding, instead of being balanced."""
        return any(row.bound for row in self.rows)

    def arrivals(self, *, with_unknown: bool) -> Counter[str]:
        """Count the messages by the queue manager where they arrive.

        `with_unknown` also counts the messages whose end is not known, for the host that was
        chosen.
        """
        counts: Counter[str] = Counter()
        for row in self.rows:
            if row.host:
                counts[row.host] += round(row.arrived + (row.unknown if with_unknown else 0))
        return +counts

    def choices(self, hop: Hop) -> Split:
        """Count the choices that one hop has made. A bound message makes none."""
        split = Split(hop.place, hop_weights(hop))
        for row in self.rows:
            if _is_at(row, hop) and row.host:
                split.routed[row.host] += row.messages - row.bound
        return split

    def with_reason(self, hop: Hop, kind: ShareReason) -> list[HostShare]:
        """Return a hop's rows whose share the view explains by this kind of reason."""
        return [row for row in self.rows if _is_at(row, hop) and row.reason_kind == kind]

    def catching_up(self, hop: Hop) -> list[Finding]:
        """Return a finding for each host that got more than its share because it was behind."""
        rows = self.with_reason(hop, ShareReason.CATCHING_UP)
        chosen = Counter(sum_by((row.host or "", row.messages) for row in rows))
        return [
            _catching_up_finding(hop, host, chosen)
            for host, share in hop_weights(hop).items()
            if chosen[host] > share * chosen.total()
        ]


def past_shares(lake: Lake, snapshot_id: str, put: Put) -> HostShares:
    """Return a put's shares in the lake's period, up to the end of a snapshot."""
    refs = snapshot_catalog(lake).refs if lake.exists(OUTCOMES.name) else ()
    names = [ref.snapshot_id for ref in refs]
    if snapshot_id not in names:
        return HostShares()
    later = refs[names.index(snapshot_id) + 1 :]
    until = from_epoch_micros(later[0].valid_from) if later else None
    return _read(lake.during(TimeSpan(until=until)), put)


def _read(lake: Lake, put: Put) -> HostShares:
    """Read the rows of `host_shares` for one put's sender and target."""
    rows = read_host_shares(lake, [put.object_name], sender=put.qmgr).rows
    target = (put.object_type, put.object_name, put.object_qmgr)
    return HostShares(
        [row for row in rows if (row.object_type, row.object_name, row.object_qmgr) == target]
    )


def stored_split(
    lake: Lake, shares: HostShares, flow: Flow, choosing: Sequence[Hop]
) -> StoredSplit | None:
    """Return the stored shares that describe a put's current split, or None if there are none.

    They are those from the time since which all `choosing` hops have had their current routes and
    DEFBIND. The result is None if one of these hops has no such messages.
    """
    plans = lake.in_memory(ROUTE_PLANS.name, c.PLAN_ID, shares.plan_ids).to_pylist()
    defbinds = {plan[c.PLAN_ID]: plan[c.BIND_DEFAULT] for plan in plans}
    starts = [_alike_since(shares, hop, defbinds) for hop in choosing]
    if None in starts:
        return None
    since = max(filter(None, starts))
    # A row that began earlier also counts messages from before that time, so read the shares again
    # for only the later period. That is needless if the row forwarded all its messages, because
    # they are counted in the rows where they end.
    if any(
        row.starts_at < since < row.ends_at and row.forwarded < row.messages for row in shares.rows
    ):
        until = max(row.ends_at for row in shares.rows)
        shares = _read(lake.during(TimeSpan(since, until)), flow.put)
    return StoredSplit([row for row in shares.rows if row.starts_at >= since])


def first_hop_decides(flow: Flow, choosing: Sequence[Hop]) -> bool:
    """Return whether each message arrives on the queue manager that its sender chooses."""
    if [hop.place for hop in choosing] != [flow.put]:
        return False
    return arrival_shares(flow).keys() == hop_weights(choosing[0]).keys()


def _is_at(row: HostShare, hop: Hop) -> bool:
    place = hop.place
    own = (row.qmgr, row.at_object_name, row.at_object_qmgr)
    return own == (place.qmgr, place.object_name, place.object_qmgr)


def _alike_since(shares: HostShares, hop: Hop, defbinds: dict[int | None, str]) -> datetime | None:
    """Return the time since which a hop's stored messages have had its current routes and DEFBIND.

    Earlier messages say nothing about the current split. The result is None if even the latest had
    other routes or another DEFBIND. `defbinds` has each stored plan's DEFBIND, by plan ID.
    """
    stretches = [stretch for stretch in shares.stretches() if _is_at(stretch[0], hop)]
    hosts = {route[c.DEST_QMGR] for route in hop.routes}
    weights = hop_weights(hop)
    since = None
    for stretch in sorted(stretches, key=lambda rows: rows[0].starts_at, reverse=True):
        has_same_defbind = defbinds.get(stretch[0].plan_id) == hop.plan[c.BIND_DEFAULT]
        expected = {row.host: row.expected_share for row in stretch if row.expected_share}
        # The view's expected shares ignore CLWLMRUC, so they differ if it leaves a route out.
        has_same_routes = expected.keys() == hosts and (
            is_limited(hop) or all(isclose(expected[host], weights[host]) for host in weights)
        )
        if not (has_same_defbind and has_same_routes):
            break
        since = stretch[0].starts_at
    return since


def _catching_up_finding(hop: Hop, host: str, chosen: Counter[str]) -> Finding:
    """Build the finding for a host that was behind. `chosen` counts the hop's choices by host."""
    qmgr = hop.place.qmgr
    return Finding(
        "catching-up",
        qmgr,
        hop.place.object_name,
        f"{host} was catching up after missing its turns: {qmgr} chose it "
        f"{counted(chosen[host], 'time')} in {chosen.total():,}. With CLWLWGHT, MQ prefers a "
        "channel that has fallen behind, and a change to a queue does not reset that history.",
        f"The weights apply again once {host} has caught up. A change to a channel's CLWLWGHT "
        "resets the history at once.",
        Impact.DIVERTED,
        depth=Depth.CONFIRMED,
    )
