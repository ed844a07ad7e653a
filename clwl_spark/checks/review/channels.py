"""Find the channels that a change keeps from starting. Flows do not show these."""

from collections.abc import Iterator, Mapping, Sequence
from typing import Final

from clwl_spark.checks.diagnosis.channels import channel_findings
from clwl_spark.checks.diagnosis.usage import Usage
from clwl_spark.checks.findings import Finding, affected_flows
from clwl_spark.checks.review.acceptance import Acceptance
from clwl_spark.checks.review.edits import Edit
from clwl_spark.checks.review.result import Kind, concern
from clwl_spark.mq import commands
from clwl_spark.paths.changes.differences import ChangedRow
from clwl_spark.paths.changes.effect import Effect
from clwl_spark.paths.changes.scope import scope_of
from clwl_spark.paths.entry_points import entry_points
from clwl_spark.paths.model import Place
from clwl_spark.paths.network import Network
from clwl_spark.paths.verdicts import Verdict
from clwl_spark.snapshots.snapshot import every_row
from clwl_spark.tables import (
    CHANNEL_STATUS,
    CLUSTER_CHANNELS,
    CLUSTER_SENDERS,
    LISTENERS,
    MESSAGE_CHANNEL_STATUS,
    MESSAGE_CHANNELS,
)
from clwl_spark.tables import columns as c

_CONNECTING: Final = frozenset(
    {"CONNAME", "SSLCIPH", "PORT", "TRPTYPE", "XMITQ", "CLUSTER", "STATUS"}
)
_DOUBT: Final = "doubt"


def channel_concerns(
    effect: Effect, edits: Sequence[Edit], traffic: Mapping[Place, float], acceptance: Acceptance
) -> Iterator[Finding]:
    """Yield the new faults in channel definitions, and the new addresses that nothing confirms."""
    edits = [x for x in edits if x.kind in ("channel", "listener")]
    edits = [x for x in edits if not x.is_altered or _CONNECTING.intersection(x.keywords)]
    if not edits:
        return
    network = effect.changed
    old = {(x.kind, x.qmgr, x.object) for x in _faults(effect.before.network)}
    faults = [x for x in _faults(network) if (x.kind, x.qmgr, x.object) not in old]
    found = {(x.qmgr, x.object): x for x in (*_doubts(network, edits), *faults)}
    ends = {key: _ends(network, *key) for key in found}
    scope = scope_of([y for x in ends.values() for y in x], network, network)
    puts = entry_points(network, select=scope.senders_to) if found else []
    usage = Usage(
        network, effect.after.flows([*puts, *sorted(x for x in traffic if x in scope)]), {}
    )
    for (qmgr, name), one in found.items():
        shares = (
            y
            for x in ends[qmgr, name]
            for y in usage.by_channel.get((qmgr, x.versions[0][c.CHANNEL]), ())
        )
        flows = {put: share * traffic.get(put, 0.0) for put, share in shares}
        if any(
            x.channel == name and (one.kind == "channel-receiver" or x.cause == "SSLCIPH")
            for put in flows
            for x in usage.flows[put].problems
        ):
            continue  # The path engine reports it.
        verdict = Verdict.HARM if flows else Verdict.OK
        # A manual CLUSSDR is needed only to join the cluster, which may already have happened.
        if (flows and one.kind == _DOUBT) or network.row(CLUSTER_SENDERS, qmgr, c.CHANNEL, name):
            verdict = Verdict.UNKNOWN
        accepted = acceptance.covers(Place(qmgr, name))
        partners = {qmgr, *(y for x in one.subjects for y in x)}
        causes = [
            x for x in edits if x.name == name or (x.kind == "listener" and x.qmgr in partners)
        ]
        yield concern(
            Kind.CHANNEL,
            verdict,
            one.summary.removesuffix("."),
            [x.cause for x in causes],
            affected_flows((put, 1.0, messages) for put, messages in flows.items()),
            about=(qmgr, name),
            fix=f"{one.fix} If it does connect, use --accept {name}",
            accepted=accepted,
        )


def _faults(network: Network) -> Iterator[Finding]:
    """Check the definitions without the status: a running channel still uses its old ones."""
    snapshot = network.snapshot
    for table in (CHANNEL_STATUS, MESSAGE_CHANNEL_STATUS):
        snapshot = snapshot.replacing(table.name, every_row, [])
    return channel_findings(Usage(Network(snapshot, network.links), {}, {}))


def _doubts(network: Network, edits: Sequence[Edit]) -> Iterator[Finding]:
    for edit in edits:
        qmgr, name, text = edit.qmgr, edit.name, ""
        check = f"{commands.command('PING', 'CHANNEL', name)} at the sending end"
        if edit.kind == "listener":
            ports = {str(x[c.PORT]) for x in network.snapshot.lookup(LISTENERS, c.QMGR, [qmgr])}
            if edit.old and not edit.new and edit.old.get("PORT") not in ports:
                text = f"cannot confirm that channels still reach {qmgr} without listener {name}"
                check = f"{commands.display('LSSTATUS', '*', 'PORT')} on {qmgr}"
        elif edit.new and edit.is_altered:
            values = [
                edit.new.text(x) for x in edit.keywords if not _is_confirmed(network, edit, x)
            ]
            if values and edit.new.subtype != "SVRCONN":
                text = (
                    f"cannot confirm that channel {name} on {qmgr} connects with {' '.join(values)}"
                )
        if text:
            yield Finding(_DOUBT, qmgr, name, text, f"Check it with {check}.")


def _is_confirmed(network: Network, edit: Edit, keyword: str) -> bool:
    """Return whether a changed attribute can be compared with the channel's other end."""
    if keyword not in ("CONNAME", "SSLCIPH"):
        return keyword != "TRPTYPE"
    tables = (MESSAGE_CHANNELS, CLUSTER_CHANNELS)
    rows = (y for x in tables for y in network.snapshot.lookup(x, c.CHANNEL, [edit.name]))
    partners = {x[c.QMGR] for x in rows} - {edit.qmgr}
    is_own = edit.sides[-1].subtype == "CLUSRCVR"  # Its senders are defined from it.
    if keyword == "SSLCIPH":
        return bool(partners) or is_own
    old, new = (_addresses(x.get(keyword)) for x in edit.sides)
    advertised = network.snapshot.lookup(CLUSTER_CHANNELS, c.QMGR, partners)
    listeners = network.snapshot.lookup(LISTENERS, c.QMGR, [edit.qmgr] if is_own else partners)
    known = old | {y for x in advertised for y in _addresses(x[c.CONNAME] or "")}
    known |= {f"{x.partition('(')[0]}({y[c.PORT]})" for x in known for y in listeners}
    return not known.isdisjoint(new)


def _addresses(conname: str) -> set[str]:
    return {x if "(" in x else f"{x}(1414)" for x in conname.lower().replace(" ", "").split(",")}


def _ends(network: Network, qmgr: str, name: str) -> list[ChangedRow]:
    """Return a channel's rows, or those of the channels that a listener serves, as if changed."""
    is_listener = not any(
        network.snapshot.lookup(x, c.CHANNEL, [name])
        for x in (MESSAGE_CHANNELS, CLUSTER_CHANNELS, CLUSTER_SENDERS)
    )
    column, value = (c.QMGR, qmgr) if is_listener else (c.CHANNEL, name)
    return [
        ChangedRow(table.name, x, x)
        for table in (MESSAGE_CHANNELS, CLUSTER_CHANNELS)
        for x in network.snapshot.lookup(table, column, [value])
        if not (is_listener and x.get(c.CHLTYPE) == "SDR")
    ]
