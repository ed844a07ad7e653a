"""The parts of a change that can keep messages from arriving, and that paths do not model."""

from collections import defaultdict
from collections.abc import Iterable

from clwl_spark.mq.vocabulary import STATUS_TIERS, TIER_OF_WAITING, ChannelType
from clwl_spark.paths.changes.differences import ChangedRow
from clwl_spark.paths.changes.effect import Effect
from clwl_spark.paths.compare import Comparison
from clwl_spark.paths.planned_put import listed
from clwl_spark.tables import MESSAGE_CHANNELS
from clwl_spark.tables import columns as c


def unverified_connections(effect: Effect, traffic: Comparison | None) -> list[str]:
    """Name the changes after which a channel may not connect; with `traffic`, only one in use."""
    risks = [
        (row.before, x) for row in effect.differences if row.before and (x := _risk(effect, row))
    ]
    if risks and traffic:
        steps = (x for change in traffic.changes for x in change.after.steps)
        links = {x.crossing.link for step in steps for x in step.transfers if x.crossing}
        used = {name for x in links for name in (x.channel, x.dest)}
        risks = [(row, x) for row, x in risks if row.get(c.CHANNEL, row[c.QMGR]) in used]
    return sorted({f"{what} on {row[c.QMGR]}" for row, what in risks})


def _risk(effect: Effect, change: ChangedRow) -> str:
    old, new = change.versions[0], change.after
    if change.table == "listeners":
        return f"listener {old['listener']}" if "port" in change.columns else ""
    if not new or change.table not in (MESSAGE_CHANNELS.name, "cluster_channels"):
        return ""
    if c.CONNAME in change.columns and old[c.CONNAME] and new[c.CONNAME] is not None:
        return f"CONNAME of {new[c.CHANNEL]}"
    # Cluster senders take their CipherSpec from the receiver.
    if c.SSLCIPH in change.columns and change.table == MESSAGE_CHANNELS.name:
        ends = effect.changed.snapshot.lookup(MESSAGE_CHANNELS, c.CHANNEL, [new[c.CHANNEL]])
        if len(ends) == 1 or len({x[c.SSLCIPH] or "" for x in ends}) > 1:
            return f"SSLCIPH of {new[c.CHANNEL]}"
    return ""


def not_simulated(rows: Iterable[ChangedRow], *, has_lengths: bool, has_traffic: bool) -> list[str]:
    """Name the changes whose effect depends on what is not known about the messages."""
    places: dict[str, set[str]] = defaultdict(set)
    for row in rows:
        if row.table == "authorities":
            places["authorities on {}"].add(row.versions[0][c.QMGR])
        elif row.before and row.after and c.MAXMSGL in row.columns and not has_lengths:
            places["MAXMSGL on {}, because no message lengths are known"].add(row.after[c.QMGR])
        elif not has_traffic and (member := _member_cut_off(row)):
            places["replies addressed to {}, because no messages are loaded"].add(member)
    return [text.format(listed(qmgrs)) for text, qmgrs in sorted(places.items())]


def _member_cut_off(change: ChangedRow) -> str:
    """Return the cluster member that loses a channel, if there is one."""
    row = change.versions[-1]
    if change.table == "channel_status" and change.after and row[c.CHLTYPE] == ChannelType.CLUSSDR:
        return row[c.REMOTE_QMGR] if STATUS_TIERS.get(row[c.STATUS], 1) >= TIER_OF_WAITING else ""
    return row[c.QMGR] if change.table == "cluster_channels" and not change.after else ""
