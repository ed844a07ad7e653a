"""Find the attributes that a DEFINE with REPLACE resets because it omits them."""

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from typing import Final

from clwl_spark.mq.attributes import Risk, attribute_declaration
from clwl_spark.mq.text.lists import other_than
from clwl_spark.mq.vocabulary import Bind
from clwl_spark.routing.paths.channels import Link
from clwl_spark.routing.paths.compare import FlowChange
from clwl_spark.routing.paths.findings import Cause, affected_flows
from clwl_spark.routing.paths.flows import Flow
from clwl_spark.routing.paths.model import Hop, Put
from clwl_spark.routing.paths.verdicts import Verdict
from clwl_spark.tables import columns as c
from clwl_spark.tools.review.acceptance import Concern, named
from clwl_spark.tools.review.blame import Blame
from clwl_spark.tools.review.flows import share_shifts
from clwl_spark.tools.shared.mqsc.edits import Edit
from clwl_spark.tools.shared.mqsc.findings import Kind, change_finding
from clwl_spark.tools.shared.mqsc.statements import ScriptStatement

_INHIBITS: Final = frozenset({"PUT", "PUB"})
_PREFERENCES: Final = frozenset(
    {"CLWLMRUC", "CLWLPRTY", "CLWLRANK", "CLWLUSEQ", "CLWLWGHT", "NETPRTY"}
)
"""Without one of these, messages can go to a host that was deliberately kept as a standby."""


def reset_concerns(
    edits: Iterable[Edit],
    compared: Sequence[tuple[Blame, Sequence[FlowChange]]],
    reported: Collection[Cause],
) -> Iterator[Concern]:
    """Yield a finding for each object that loses attributes. It is harm if that moves messages.

    Args:
        compared: the flows, now and after channels restart.
        reported: the commands that already need acceptance for their effect on flows.
    """
    for edit in edits:
        statements = _from_last_define(edit)
        if not (statements and edit.old and edit.is_altered):
            continue
        # A flag can be stated in its negative form, as in NOSHARE.
        stated = {
            keyword.removeprefix("NO") for statement in statements for keyword in statement.keywords
        }
        # CLUSTER and CLUSNL are alternatives, so a command that states one does not omit the other.
        if stated & {"CLUSTER", "CLUSNL"}:
            stated |= {"CLUSTER", "CLUSNL"}
        omitted = other_than(edit.keywords, *stated)
        if not omitted:
            continue
        moved = {} if edit.cause in reported else _moved_puts(edit, omitted, compared)
        lost = " ".join(map(edit.old.text, omitted))
        yield _reset_concern(edit, statements[0].cause, lost, moved)


def _reset_concern(edit: Edit, define: Cause, lost: str, moved: Mapping[Put, float]) -> Concern:
    """Report the `lost` attributes. `moved` has the message count of each put that they move."""
    puts = sorted(moved, key=lambda put: (-moved[put], put))
    text = f"{edit.name} on {edit.qmgr} loses {lost}, which the new definition omits"
    verdict = Verdict.OK
    if puts:
        verdict = Verdict.HARM
        text += f", so messages from {puts[0].qmgr} to {puts[0].target} are routed differently"
    finding = change_finding(
        Kind.RESET,
        verdict,
        text,
        [define],
        affected_flows((put, 1.0, moved[put]) for put in puts),
        fix="use ALTER, or repeat these attributes",
        about=(edit.qmgr, edit.name),
        value=lost,
    )
    return named(finding, Put(edit.qmgr, edit.name)) if puts else finding


def _from_last_define(edit: Edit) -> list[ScriptStatement]:
    """Return an object's last DEFINE and the commands after it.

    The list is empty if there is no DEFINE, or if the change removes a command about the object.
    """
    statements: list[ScriptStatement] = []
    for statement in edit.statements:
        if statement.key.kind != edit.kind:
            continue
        if statement.is_removed:
            return []  # An attribute that is deleted from a DEFINE is in plain view in the diff.
        if statement.verb == "DEFINE":
            statements = [statement]
        elif statements:
            statements.append(statement)
    return statements


def _moved_puts(
    edit: Edit, omitted: Sequence[str], compared: Sequence[tuple[Blame, Sequence[FlowChange]]]
) -> dict[Put, float]:
    """Return the puts that are routed differently because of a reset, with their message counts.

    `omitted` has the attributes that are reset. A put that only regains a route is left out.
    """
    lifted = {
        keyword
        for keyword in _INHIBITS.intersection(edit.keywords)
        if edit.sides[0].text(keyword) == f"{keyword}(DISABLED)"
    }
    # The compared flows show the effect of these attributes.
    routing = {
        keyword
        for keyword in set(omitted) - lifted
        if attribute_declaration(edit.kind, keyword).risk == Risk.MODELLED
    }
    if not routing:
        return {}

    moved = {}
    for blame, changes in compared:
        for change in changes:
            is_moved = _is_moved(change) and not _only_regains_route(change, lifted, routing)
            is_rebound = "DEFBIND" in routing and _is_rebound(change, edit)
            if is_rebound or (is_moved and edit.cause in blame.causes(change)):
                moved[change.put] = change.messages
    return moved


def _only_regains_route(change: FlowChange, lifted: set[str], routing: set[str]) -> bool:
    """Return whether a reset is harmless for a put, because it only gives the put a route back.

    `lifted` has PUT or PUB if the reset enables it again. `routing` has the other reset attributes
    that affect routes.
    """
    # A queue that is enabled again can take all of a put's messages, for example local ones.
    if lifted and _gains_destination(change):
        return True
    # A gained route is not harmless if a preference was reset, because it may lead to a standby.
    return routing.isdisjoint(_PREFERENCES) and _only_gains_routes(change)


def _is_moved(change: FlowChange) -> bool:
    """Return whether a destination, channel or transmission queue loses a put's messages."""
    if not change.is_touched:
        return False
    if _link_shares(change.before) - _link_shares(change.after):
        return True
    return any(new < old for old, new in share_shifts(change).values())


def _gains_destination(change: FlowChange) -> bool:
    """Return whether a put's messages reach a queue that got none of them before."""
    return any(not old for old, _ in share_shifts(change).values())


def _only_gains_routes(change: FlowChange) -> bool:
    """Return whether a put gains a destination or channel, and keeps every one that worked."""
    # If no message arrived before, there is nothing to keep.
    if not any(ending.has_arrived for ending in change.before.eventual):
        return _gains_destination(change)
    old_links = set(change.before.links)
    new_links = set(change.after.links)
    keeps_all = old_links <= new_links and all(new for _, new in share_shifts(change).values())
    return keeps_all and (_gains_destination(change) or old_links < new_links)


def _link_shares(flow: Flow) -> set[tuple[Link, float]]:
    """Return each link that a flow crosses, with its share, rounded so that it can be compared."""
    return {
        (transfer.crossing.link, round(transfer.share, 9))
        for flow_hop in flow.flow_hops
        for transfer in flow_hop.transfers
        if transfer.crossing
    }


def _is_rebound(change: FlowChange, edit: Edit) -> bool:
    """Return whether a queue's DEFBIND decides if a put's messages are spread over several routes.

    Long-run shares do not show that each handle now keeps to one route.
    """

    def is_decided_by_edit(hop: Hop) -> bool:
        """Return whether a hop has several routes, and takes its binding from the edited queue."""
        put = hop.place
        return (
            (put.object_qmgr or put.object_name) == edit.name
            and put.bind == Bind.AS_Q_DEF
            and len(hop.branches) > 1
            and edit.qmgr in (put.qmgr, *(route[c.DEST_QMGR] for route in hop.routes))
        )

    return any(map(is_decided_by_edit, change.after.hops))
