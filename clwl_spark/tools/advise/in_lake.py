"""Advise on the weights of a lake's snapshot, and check the advice with its messages."""

from collections.abc import Iterable, Mapping
from dataclasses import replace

import pyarrow.compute as pc

from clwl_spark.errors import ClwlError
from clwl_spark.lakehouse.context import Context
from clwl_spark.routing.options import route_options
from clwl_spark.routing.paths.engine import Paths
from clwl_spark.routing.paths.model import Put
from clwl_spark.routing.paths.network import open_network
from clwl_spark.routing.paths.put_volume import PutVolume
from clwl_spark.snapshots.views import check_qmgr
from clwl_spark.tables import columns as c
from clwl_spark.tools.advise import advice as weights
from clwl_spark.tools.advise.advice import Advice
from clwl_spark.tools.shared import replay
from clwl_spark.tools.shared.put_counts import count_puts
from clwl_spark.tools.shared.route_counts import without_deliveries


def advise_weights_in_lake(
    context: Context, snapshot_id: str, put: PutVolume, ratio: Mapping[str, int]
) -> Advice:
    """Return the channel weights that come closest to a ratio of messages between the hosts.

    If the same sender puts or forwards any of the lake's messages,
    the advice includes how they would move.

    Raises:
        NotAdvisableError: weights cannot give this ratio.
    """
    qmgr = put.qmgr
    rule_set = context.rule_set()
    paths = Paths(open_network(context.lake, snapshot_id), rule_set)
    check_qmgr(qmgr, paths.network.defined, snapshot_id)
    advice = weights.advise_weights(put, ratio, paths)
    stored_puts = count_puts(context.lake, paths)
    # Test the advice on the stored messages that use this queue manager's channels. If it forwards
    # any, the messages of all senders must be replayed. Otherwise its own are enough.
    forwards = _forwards_any(qmgr, stored_puts, paths)
    if not (forwards or any(stored.qmgr == qmgr for stored in stored_puts)):
        return advice

    advised = {(row[c.DEST_QMGR], row[c.CHANNEL]): row["advised"] for row in advice.weights}
    changed = weights.with_weights(paths, advised)
    try:
        options = route_options(context.settings)
        routed = replay.replay_traffic(context.lake, changed, options, "" if forwards else qmgr)
    except ClwlError as error:
        return replace(advice, warnings=[f"{qmgr}'s other traffic was not simulated: {error}"])
    own = without_deliveries(routed.routes.filter(pc.field(c.QMGR) == qmgr))
    return weights.with_replayed_shares(advice, own.to_pylist())


def _forwards_any(qmgr: str, puts: Iterable[Put], paths: Paths) -> bool:
    # The length is set to 0 because a put stands for messages of several lengths. If its longest
    # exceeded a MAXMSGL, the path would end there, although the shorter ones go on.
    flows = paths.each_flow(replace(put, length=0) for put in puts)
    later_flow_hops = (flow_hop for flow in flows for flow_hop in flow.flow_hops[1:])
    return any(
        flow_hop.hop.place.qmgr == qmgr and flow_hop.crossings for flow_hop in later_flow_hops
    )
