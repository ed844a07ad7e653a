"""Explain one put's split: what makes it uneven, or sends everything to one place.

A finding with the impact DIVERTED is about a setting that moves messages, but loses none.
"""

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from functools import cache
from itertools import chain, count
from operator import attrgetter, itemgetter
from typing import Final

from clwl_spark.checks.binding_notes import binding_notes
from clwl_spark.checks.bound_channels import bound_channel_finding, bound_hops, defbind_fix
from clwl_spark.checks.dead_ends import definition_text
from clwl_spark.checks.splits import arrival_shares, shares_text
from clwl_spark.checks.starvation import is_lopsided
from clwl_spark.checks.usage import FlowUsage
from clwl_spark.errors import ClwlError
from clwl_spark.mq import commands
from clwl_spark.mq.algorithm.rules import RECENTLY_USED, rule_numbers_in_order
from clwl_spark.mq.text.lists import join_names, other_than
from clwl_spark.mq.vocabulary import DEFAULT_MRUC, DEFAULT_WEIGHT, Algorithm, Bind, DefBind, Via
from clwl_spark.routing.paths.caches import stale_columns
from clwl_spark.routing.paths.causes import Exclusion, excluded_instances
from clwl_spark.routing.paths.engine import Paths
from clwl_spark.routing.paths.findings import (
    Depth,
    Finding,
    Impact,
    as_sentence,
    evidence_in,
    put_names,
)
from clwl_spark.routing.paths.flows import Flow
from clwl_spark.routing.paths.model import Hop, Put
from clwl_spark.routing.paths.network import Network
from clwl_spark.routing.paths.put_plans import EXPECTED_SHARE, PlannedPut, alter_queue
from clwl_spark.routing.paths.subscription_scopes import excluded_subscriptions
from clwl_spark.rows import Row, group_by, without_keys
from clwl_spark.tables import columns as c
from clwl_spark.tools.diagnose.sources import PutSplit, SplitDestination
from clwl_spark.tools.diagnose.stored_split import hop_weights, is_limited
from clwl_spark.tools.explain.wording import elimination_reasons
from clwl_spark.tools.shared.fixes import extract_commands, paths_after_commands

_USE_LOCAL: Final = 6
_BY_STATUS: Final = (8, 9, 10, 11)
_BY_NETPRTY: Final = 12
_RESTS_ON: Final = {c.CLWLWGHT: "uneven-weights", c.DEFBIND: "bind-on-open"}
"""The kind of finding that a stale cached value of an attribute replaces."""
_MAX_SIMULATED: Final = 5
"""With more fixes than this, they are only simulated together."""


def predict_split(paths: Paths, flow: Flow, algorithm: Algorithm) -> PutSplit:
    """Return each queue's share of a put's messages, and why other instances get none."""
    shares: dict[tuple[str, str], float] = defaultdict(float)
    for ending, share in flow.endings.items():
        if ending.has_arrived:
            shares[ending.qmgr, ending.queue] += share
    left_out = {}
    for excluded in excluded_subscriptions(paths, flow):
        subscription = excluded.subscription
        left_out[subscription.qmgr, subscription.dest or subscription.sub_name] = excluded.why
    left_out |= _not_chosen(paths.network, flow, algorithm)

    destinations = [SplitDestination(*place, share) for place, share in shares.items()]
    unused = without_keys(left_out, shares)
    destinations += [SplitDestination(*place, 0.0, why) for place, why in unused.items()]
    destinations.sort(key=lambda destination: (-destination.share, destination))
    notes = binding_notes([flow])
    return PutSplit(flow.put, destinations, flow.is_publication, binding_notes=notes)


def _not_chosen(network: Network, flow: Flow, algorithm: Algorithm) -> dict[tuple[str, str], str]:
    """Return why a put's candidates get none of its messages, by queue manager and queue."""
    order = [*rule_numbers_in_order(algorithm), None]
    reasons = {}
    for hop, _ in _deciding_hops(network, flow):
        used = hop_weights(hop)
        whys = elimination_reasons(hop.candidates, hop.place.qmgr, hop.place.via, algorithm)
        # A host's reason is the rule that removed its last route, so that one is written last.
        pairs = zip(hop.candidates, whys, strict=True)
        for candidate, why in sorted(pairs, key=lambda pair: order.index(pair[0][c.ELIMINATED_BY])):
            if candidate[c.DEST_QMGR] not in used:
                place = (candidate[c.DEST_QMGR], candidate[c.DEST_OBJECT])
                reasons[place] = why or "CLWLMRUC leaves it out"
    return reasons


def split_findings(usage: FlowUsage, put: Put, known: Sequence[Finding]) -> Iterator[Finding]:
    """Yield a finding for each setting, such as CLWLWGHT, that spreads a put's messages unevenly.

    `known` has the findings about the whole snapshot, which are not repeated.
    """
    # Recorded puts have a length and a persistence, so they need not equal the one asked about.
    recorded = [
        other
        for other in usage.traffic
        if (put_names(other), other.bind) == (put_names(put), put.bind)
    ]
    flows = usage.affected((other, 1.0) for other in recorded or [put])
    reported = {
        (finding.qmgr, finding.object)
        for finding in known
        if finding.kind in ("unshared-instance", "stray-queue") and finding.concerns(put)
    }
    flow = usage.flows[put]
    findings = chain(_hop_findings(usage, flow, reported), _scope_findings(usage.paths, flow))
    for finding in findings:
        yield replace(finding, flows=flows)


def _hop_findings(
    usage: FlowUsage, flow: Flow, reported: set[tuple[str, str]]
) -> Iterator[Finding]:
    """Yield the settings that divert a put's messages, hop by hop.

    `reported` has the queue manager and name of each excluded queue that already has a finding.
    """
    network = usage.network
    # These queue managers are on the put's path, or are candidates at one of its hops.
    reached = set()
    for hop in flow.hops:
        reached.add(hop.place.qmgr)
        reached.update(candidate[c.DEST_QMGR] for candidate in hop.candidates)
    for hop, planned in _deciding_hops(network, flow):
        findings = [
            *_local_preference_findings(network, hop, planned),
            *_channel_status_findings(hop),
            *_uneven_channel_findings(network, hop),
            *_clwlmruc_findings(network, hop),
            *_excluded_instance_findings(network, flow, planned, reached, reported),
        ]
        # At these hops, the handle that binds is a receiving channel's, and not an application's.
        if hop in bound_hops(flow):
            findings.append(bound_channel_finding(network, hop))
        else:
            findings += _bind_on_open_findings(network, hop, planned)
        # If the hop is routed by an outdated CLWLWGHT or DEFBIND in a cluster cache, that is the
        # real fault, and the finding about the setting is left out. _RESTS_ON has its kind for each
        # column.
        superseded_kinds = {_RESTS_ON.get(column) for _, column in stale_columns(network, hop)}
        yield from (finding for finding in findings if finding.kind not in superseded_kinds)


def _scope_findings(paths: Paths, flow: Flow) -> Iterator[Finding]:
    """Yield a finding for each PUBSCOPE or SUBSCOPE that keeps a publication from subscribers."""
    by_reason = group_by(excluded_subscriptions(paths, flow), attrgetter("why"))
    for why, excluded in by_reason.items():
        row = excluded[0].row
        fix = excluded[0].fix
        names = join_names(exclusion.name for exclusion in excluded)
        effect = f"no copy goes from {flow.put.qmgr} to {names}"
        yield _diverted_finding(
            "out-of-scope", row, row.get(c.TOPIC) or row[c.SUB_NAME], why, effect, fix
        )


def with_simulated_fixes(paths: Paths, put: Put, findings: Sequence[Finding]) -> list[Finding]:
    """Simulate each fix that the findings advise for a put's split, and add the result to its text.

    A fix that does not help by itself is tried together with the others. If that does not help
    either, the advice is withdrawn.
    """
    fixes = {
        index: fix
        for index, finding in enumerate(findings)
        if finding.impact == Impact.DIVERTED
        and finding.concerns(put)
        and (fix := tuple(extract_commands(paths.network, finding.fix)))
    }
    all_fixes = tuple(dict.fromkeys(chain.from_iterable(fixes.values())))
    before = paths.flow(put)
    known_notes = binding_notes([before])

    @cache
    def effect(fix: tuple[str, ...]) -> str:
        """Describe how MQSC commands improve the split; "" if they do not, or are invalid."""
        try:
            after = paths_after_commands(paths, fix).flow(put)
        except ClwlError:
            return ""
        improvement = _improvement(before, after)
        if not improvement:
            return ""
        # The split already has the notes that apply without the fix.
        new_notes = other_than(binding_notes([after]), *known_notes)
        return " ".join([f"{improvement}.", *new_notes])

    checked = [*findings]
    for index, fix in fixes.items():
        advice = findings[index].fix
        if len(fixes) <= _MAX_SIMULATED and effect(fix):
            text = f"{advice} In a simulation of this, {effect(fix)}"
        elif effect(all_fixes):
            text = f"{advice} Together with the other fixes, {effect(all_fixes)}"
        else:
            text = (
                "Changing only this did not help in a simulation. Use clwl explain to see what "
                "else decides, and clwl what-if to try several changes."
            )
        checked[index] = replace(findings[index], fix=text)
    return checked


def _improvement(before: Flow, after: Flow) -> str:
    """Return a clause on what a fix does to a put's split, such as "each message is balanced".

    The result is "" if the fix changes nothing, or if fewer messages arrive or fewer hosts get any.
    """
    old = arrival_shares(before)
    new = arrival_shares(after)
    if round(sum(new.values()) - sum(old.values()), 6) < 0 or len(new) < len(old):
        return ""
    if shares_text(new) != shares_text(old):
        return f"the split is {shares_text(new)}"
    # The shares are the same, but it still helps if fewer hops bind on open.
    bound_hops_before, bound_hops_after = (
        sum(hop.plan[c.BIND_DEFAULT] == DefBind.OPEN for hop in flow.hops)
        for flow in (before, after)
    )
    return "each message is balanced" if bound_hops_after < bound_hops_before else ""


def _deciding_hops(network: Network, flow: Flow) -> Iterator[tuple[Hop, PlannedPut]]:
    """Yield the hops of a put at which a queue manager's settings can decide where it goes.

    Publications, failed hops and the final delivery after a cluster channel are skipped.
    """
    for hop in flow.hops:
        planned = PlannedPut(network.snapshot, hop.plan, hop.candidates, hop.routes)
        if not (planned.is_delivery or planned.is_publication or planned.reason):
            yield hop, planned


def _diverted_finding(kind: str, row: Row, name: str, fact: str, effect: str, fix: str) -> Finding:
    """Build the finding for a setting that moves messages elsewhere, possibly on purpose.

    `row` is the definition that has the setting, and `name` is its object. `fact`, `effect` and
    `fix` are clauses that state the setting, its result and how to change it.
    """
    return Finding(
        kind,
        row.get(c.QMGR, ""),
        name,
        f"{fact}, so {effect}. This may be deliberate.",
        f"If it is not, {fix}.",
        Impact.DIVERTED,
        evidence=evidence_in(row, fact),
        may_be_deliberate=True,
    )


def _local_preference_findings(
    network: Network, hop: Hop, planned: PlannedPut
) -> Iterator[Finding]:
    """Yield a finding if CLWLUSEQ(LOCAL) keeps all messages on the sender."""
    qmgr = hop.place.qmgr
    name = planned.name
    # These are the hosts that the rule for CLWLUSEQ eliminated. Only a local application's put is
    # reported.
    others = {row[c.DEST_QMGR] for row in hop.candidates if row[c.ELIMINATED_BY] == _USE_LOCAL}
    if others and hop.place.via == Via.LOCAL:
        row = network.queue(qmgr, name)
        fact = f"{name} on {qmgr} has CLWLUSEQ(LOCAL)"
        if row.get(c.CLWLUSEQ) != "LOCAL":
            fact += ", which it inherits from its queue manager"
        effect = f"all messages stay on {qmgr}, and none go to {join_names(others)}"
        fix = f"run {alter_queue(row, CLWLUSEQ='ANY')} on {qmgr}"
        yield _diverted_finding("local-queue-preferred", row, name, fact, effect, fix)


def _channel_status_findings(hop: Hop) -> Iterator[Finding]:
    qmgr = hop.place.qmgr
    for candidate in hop.candidates:
        if candidate[c.ELIMINATED_BY] not in _BY_STATUS:
            continue
        channel = candidate[c.CHANNEL]
        yield Finding(
            "starved-by-status",
            qmgr,
            channel,
            f"Channel {channel} on {qmgr} is {candidate[c.STATUS]}, so messages avoid it.",
            f"If it stays so, pass the error log of {qmgr} to clwl diagnose.",
            Impact.DIVERTED,
            confirm=f"{commands.display('CHSTATUS', channel, 'ALL')} on {qmgr}",
            # The finding about the channel has the fix, and absorbs this one.
            depth=Depth.EFFECT,
            subjects=(("status", qmgr, channel),),
        )


def _uneven_channel_findings(network: Network, hop: Hop) -> Iterator[Finding]:
    """Yield findings for hosts whose CLWLWGHT or extra CLUSRCVRs unbalance a put's messages."""
    routes = [route for route in hop.routes if route[EXPECTED_SHARE]]
    by_host = group_by(routes, itemgetter(c.DEST_QMGR))
    totals = [sum(route[c.CLWLWGHT] for route in own) for own in by_host.values()]
    if len(set(totals)) <= 1:
        return

    weights = {route[c.CLWLWGHT] for route in routes}
    for route in routes:
        weight = route[c.CLWLWGHT]
        # If each host has one route, the checks of the whole snapshot already report a weight that
        # is tiny compared with the highest.
        is_reported = len(by_host) == len(routes) and is_lopsided(weight, max(weights))
        if len(weights) > 1 and weight != DEFAULT_WEIGHT and not is_reported:
            yield _weight_finding(network, hop, route, sum(totals))
    yield from _several_receivers_findings(network, by_host)


def _weight_finding(network: Network, hop: Hop, route: Row, total_weight: int) -> Finding:
    host = route[c.DEST_QMGR]
    channel = route[c.CHANNEL]
    weight = route[c.CLWLWGHT]
    fact = f"CLUSRCVR {channel} on {host} has CLWLWGHT({weight})"
    effect = f"it gets about {weight} in {total_weight} messages from {hop.place.qmgr}"
    eliminations = {(other[c.DEST_QMGR], other[c.ELIMINATED_BY]) for other in hop.candidates}
    if (host, _BY_NETPRTY) in eliminations:
        fact += ", and its higher NETPRTY excludes the host's other channels and their weights"
    alter = commands.alter("CHANNEL", channel, CHLTYPE="CLUSRCVR", CLWLWGHT=DEFAULT_WEIGHT)
    row = network.channel(host, channel)
    fix = f"run {alter} on {host}"
    finding = _diverted_finding("uneven-weights", row, channel, fact, effect, fix)
    return replace(finding, qmgr=host)


def _several_receivers_findings(
    network: Network, by_host: Mapping[str, Sequence[Row]]
) -> Iterator[Finding]:
    fewest = min(map(len, by_host.values()))
    for host, routes in by_host.items():
        if len(routes) == fewest:
            continue
        channels = sorted(route[c.CHANNEL] for route in routes)
        first = channels[0]
        fact = f"{host} has {len(routes)} CLUSRCVRs in use ({join_names(channels)})"
        effect = "it gets a share for each: MQ balances over channels, not queue managers"
        row = network.channel(host, first)
        # A higher NETPRTY makes senders prefer this channel. The highest value is 9.
        netprty = min((row.get(c.NETPRTY) or 0) + 1, 9)
        alter = commands.alter("CHANNEL", first, CHLTYPE="CLUSRCVR", NETPRTY=netprty)
        fix = f"divide the host's CLWLWGHT among them, or prefer one with {alter} on {host}"
        finding = _diverted_finding("several-receivers", row, first, fact, effect, fix)
        yield replace(finding, qmgr=host)


def _clwlmruc_findings(network: Network, hop: Hop) -> Iterator[Finding]:
    qmgr = hop.place.qmgr
    row = network.snapshot.qmgr(qmgr)
    # CLWLMRUC either eliminates a candidate, or leaves a route without a share.
    is_eliminated = any(row[c.ELIMINATED_BY] == RECENTLY_USED for row in hop.candidates)
    if is_eliminated or is_limited(hop):
        fact = f"{qmgr} has CLWLMRUC({row.get(c.CLWLMRUC)})"
        effect = "it keeps to the channels that it used most recently"
        fix = f"run {commands.alter('QMGR', CLWLMRUC=DEFAULT_MRUC)} on {qmgr}"
        yield _diverted_finding("starved-by-clwlmruc", row, qmgr, fact, effect, fix)


def _excluded_instance_findings(
    network: Network,
    flow: Flow,
    planned: PlannedPut,
    reached: set[str],
    reported: set[tuple[str, str]],
) -> Iterator[Finding]:
    """Yield findings for queue instances in the sender's clusters that a put never considers.

    The hosts in `reached` are skipped, because the put passes or considers them at some hop. So are
    the queues in `reported`, by queue manager and name, which already have a finding.
    """
    snapshot = planned.index
    qmgr = planned.qmgr
    seen = set(reached)

    def needs_finding(host: str, name: str) -> bool:
        is_new = host not in seen and (host, name) not in reported
        return is_new and bool(snapshot.clusters(host) & snapshot.clusters(qmgr))

    # `path` has each name that the put resolves through, such as an alias and its target.
    names = dict.fromkeys(name for name, _ in planned.path if (qmgr, name) not in reported)
    for name in names:
        for exclusion in excluded_instances(planned, name):
            hosts = [host for host in exclusion.hosts if needs_finding(host, name)]
            if hosts:
                seen.update(hosts)
                yield _exclusion_finding(network, flow, planned, name, hosts, exclusion)


def _exclusion_finding(
    network: Network,
    flow: Flow,
    planned: PlannedPut,
    name: str,
    hosts: Sequence[str],
    exclusion: Exclusion,
) -> Finding:
    kind = "not-a-candidate"
    owner = hosts[0]
    row = planned.index.queue(owner, name) or {}
    fix = as_sentence(exclusion.fix)
    if exclusion.is_by_name:
        # The put names one queue manager, which keeps the others out. If a QREMOTE supplies that
        # name, the finding is about the QREMOTE.
        kind = "named-queue-manager"
        owner = planned.qmgr
        remote = _naming_remote(network, flow, planned, name)
        if remote:
            row = remote
            owner = remote[c.QMGR]
            fix = _alias_fix(network, remote, planned.qmgr)
    return Finding(
        kind,
        owner,
        name,
        f"{name} on {join_names(hosts)} gets no messages from {planned.qmgr}, "
        f"because {exclusion.why}. This may be deliberate.",
        fix,
        Impact.DIVERTED,
        evidence=evidence_in(row, definition_text(row)) if row else (),
        may_be_deliberate=True,
    )


def _naming_remote(network: Network, flow: Flow, planned: PlannedPut, name: str) -> Row:
    """Return the QREMOTE, at this hop or another, that addresses a queue to one queue manager.

    The result is empty if there is none. `name` is the queue, and `planned` is the put at this hop.
    """
    on_whole_path = (
        row
        for _, other in _deciding_hops(network, flow)
        for row in other.definitions
        if row[c.RQMNAME] == planned.named_qmgr
    )
    rows = (*planned.definitions, *on_whole_path)
    return next((row for row in rows if row[c.RNAME] == name and row[c.RQMNAME]), {})


def _alias_fix(network: Network, remote: Row, qmgr: str) -> str:
    """Return the fix that lets `qmgr` balance the messages that a QREMOTE addresses to one host.

    A blank RQMNAME in that QREMOTE gives 2087, so a queue manager alias has to blank the name.

    `remote` is that QREMOTE's row.
    """
    owner = remote[c.QMGR]
    name = remote[c.RNAME]
    # This QREMOTE hides the cluster queue of the same name, so deleting it is enough.
    if owner == qmgr and remote[c.QUEUE] == name:
        return f"Run {commands.command('DELETE', 'QREMOTE', name)} on {qmgr}."
    aliases = (f"ANY.HOST{number or ''}" for number in count())
    alias = next(each for each in aliases if not network.queue(qmgr, each))
    xmitq: str | None = ""
    if owner != qmgr:
        # Without an XMITQ of its own, the QREMOTE uses the one that its RQMNAME selects.
        named = network.queue(owner, remote[c.RQMNAME])
        xmitq = remote[c.XMITQ] or named.get(c.XMITQ) or named.get(c.QUEUE)
    define = commands.define("QREMOTE", alias, RNAME="", RQMNAME="", DEFBIND="NOTFIXED")
    alter = commands.alter("QREMOTE", remote[c.QUEUE], RQMNAME=alias, XMITQ=xmitq)
    return f"Name a queue manager alias instead: run {define} on {qmgr}, then {alter} on {owner}."


def _bind_on_open_findings(network: Network, hop: Hop, planned: PlannedPut) -> Iterator[Finding]:
    """Yield a finding if DEFBIND(OPEN) sends all messages of a handle to one of several hosts."""
    hosts = sorted(hop_weights(hop))
    binds = hop.place.bind != Bind.NOT_FIXED and hop.plan[c.BIND_DEFAULT] == DefBind.OPEN
    # Over a cluster channel, the binding is the one that the sender chose.
    if len(hosts) <= 1 or planned.is_from_cluster or not binds:
        return
    fix, evidence = defbind_fix(network, hop, hosts)
    yield Finding(
        "bind-on-open",
        hop.place.qmgr,
        hop.place.object_name,
        f"Puts to {hop.place.target} on {hop.place.qmgr} bind on open by default. MQ then balances "
        "opens, not messages: a handle that stays open sends everything to one of "
        f"{join_names(hosts)}.",
        "Unless the messages must stay together, "
        + (f"run {fix}, and reopen the queue" if fix else "open it with MQOO_BIND_NOT_FIXED")
        + ". A bind option in the application overrides DEFBIND.",
        Impact.DIVERTED,
        established=False,
        confirm=f"{commands.display('CONN', '*', 'OBJNAME', 'OPENOPTS', 'DESTQMGR', TYPE='HANDLE')}"
        f" on {hop.place.qmgr}",
        evidence=evidence,
        may_be_deliberate=True,
        depth=Depth.HINT,
    )
