"""Find the attributes that a DEFINE with REPLACE resets because it omits them."""

from collections.abc import Collection, Iterable, Iterator, Sequence

from clwl_spark.analyses.mqsc.edits import Edit
from clwl_spark.analyses.mqsc.findings import Kind, change_finding
from clwl_spark.analyses.review.acceptance import Concern, named
from clwl_spark.analyses.review.blame import Blame
from clwl_spark.analyses.review.flows import share_shifts
from clwl_spark.mq.attributes import Risk, attribute_declaration
from clwl_spark.mq.vocabulary import Bind
from clwl_spark.paths.compare import FlowChange
from clwl_spark.paths.findings import Cause, affected_flows
from clwl_spark.paths.model import Put
from clwl_spark.paths.verdicts import Verdict
from clwl_spark.tables import columns as c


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
        statements = [x for x in edit.statements if x.key[1] == edit.kind]
        defines = [at for at, x in enumerate(statements) if x.words[0] == "DEFINE"]
        # An attribute that is deleted from a file's DEFINE is in plain view in the diff.
        if not (defines and edit.old and edit.is_altered) or any(x.is_removed for x in statements):
            continue
        stated = {y.removeprefix("NO") for x in statements[defines[-1] :] for y in x.keywords}
        stated |= {"CLUSTER", "CLUSNL"} if stated & {"CLUSTER", "CLUSNL"} else set()
        if not (omitted := [x for x in edit.keywords if x not in stated]):
            continue
        routing = {x for x in omitted if attribute_declaration(edit.kind, x).risk == Risk.MODELLED}
        moved = {
            x.put: x.messages
            for blame, changes in (compared if routing and edit.cause not in reported else ())
            for x in changes
            if ("DEFBIND" in routing and _is_rebound(x, edit))
            or (_is_moved(x) and edit.cause in blame.causes(x))
        }
        puts, lost = (
            sorted(moved, key=lambda x: (-moved[x], x)),
            " ".join(map(edit.old.text, omitted)),
        )
        text = f"{edit.name} on {edit.qmgr} loses {lost}, which the new definition omits"
        if puts:
            text += f", so messages from {puts[0].qmgr} to {puts[0].target} are routed differently"
        found = change_finding(
            Kind.RESET,
            Verdict.HARM if puts else Verdict.OK,
            text,
            [statements[defines[-1]].cause],
            affected_flows((x, 1.0, moved[x]) for x in puts),
            fix="use ALTER, or repeat these attributes",
            about=(edit.qmgr, edit.name),
            value=lost,
        )
        yield named(found, Put(edit.qmgr, edit.name)) if puts else found


def _is_moved(change: FlowChange) -> bool:
    """Return whether a destination, channel or transmission queue loses a put's messages."""
    if not change.is_touched:
        return False
    was, now = (
        {
            (y.crossing.link, round(y.share, 9))
            for x in flow.steps
            for y in x.transfers
            if y.crossing
        }
        for flow in (change.before, change.after)
    )
    return bool(was - now) or any(new < old for old, new in share_shifts(change).values())


def _is_rebound(change: FlowChange, edit: Edit) -> bool:
    """Return whether a queue's DEFBIND decides if a put's messages are spread over several routes.

    Long-run shares do not show that each handle now keeps to one route.
    """
    return any(
        (x.place.object_qmgr or x.place.object_name) == edit.name
        and x.place.bind == Bind.AS_Q_DEF
        and len(x.branches) > 1
        and edit.qmgr in (x.place.qmgr, *(y[c.DEST_QMGR] for y in x.routes))
        for x in change.after.hops
    )
