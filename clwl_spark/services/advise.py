"""Advise on channel weights, or on the definitions that another host of a queue needs."""

from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import Final

from pyspark.sql import functions as F

from clwl_spark.analyses.new_host import NewHost, new_host
from clwl_spark.analyses.replay import replay
from clwl_spark.analyses.shares import advice as study
from clwl_spark.analyses.shares.expected import PutVolume
from clwl_spark.errors import ClwlError, UsageError
from clwl_spark.mq import jms
from clwl_spark.paths.engine import Paths
from clwl_spark.paths.model import Put
from clwl_spark.paths.network import network_of
from clwl_spark.routing.options import route_options
from clwl_spark.services.context import Context, TableAccess
from clwl_spark.snapshots.views import check_qmgr
from clwl_spark.tables import MESSAGES, SNAPSHOTS
from clwl_spark.tables import columns as c
from clwl_spark.time_options import Moment

FOOTPRINT: Final = TableAccess(scans_messages=True, needs=SNAPSHOTS.name)


@dataclass(frozen=True, slots=True)
class AdviseOptions:
    """The options of `clwl advise`. Specify either `want` or `add_host`.

    `want` maps each host to its relative share, as in `{"QM2": 2, "QM3": 1}`.
    """

    qmgr: str
    object_name: str
    want: Mapping[str, int] | None = None
    add_host: str | None = None
    object_qmgr: str = ""
    snapshot: str | None = None
    at: Moment | None = None

    def __post_init__(self) -> None:
        if jms.destination(self.object_name).object_type == "TOPIC":
            raise UsageError("advise works on queues; for a topic, use `clwl topics`")
        jms.expand_uri(self)
        if (self.want is None) == (self.add_host is None):
            raise UsageError(
                "specify exactly one of --want QM=N,QM=N (to get channel weights) and --add-host "
                "QM (to plan a new instance of the queue)"
            )
        if self.want is None:
            if not (self.add_host or "").strip():
                raise UsageError("--add-host is blank; specify a queue manager")
        elif self.object_qmgr:
            raise UsageError(
                "--object-qmgr can only be used with --add-host; remove it to get weights with "
                "--want"
            )
        elif not self.want or any(type(x) is not int or x < 1 for x in self.want.values()):
            raise UsageError(
                f"invalid want={self.want!r}: give each queue manager a positive whole number for "
                "its share of the messages, as in {'QM2': 2, 'QM3': 1}"
            )


def advise(context: Context, options: AdviseOptions) -> study.Advice | NewHost:
    """Return the weights closest to `want`, or the definitions that `add_host` needs.

    Raises:
        NotAdvisableError: weights cannot give the wanted shares.
    """
    snapshot_id = context.snapshot(options.snapshot, options.at)
    ladder = context.ladder()
    if options.want is None:
        place = Put(options.qmgr, options.object_name, options.object_qmgr)
        return new_host(context.lake, place, str(options.add_host), snapshot_id, ladder)
    lake, qmgr = context.lake, options.qmgr
    paths = Paths(network_of(lake, snapshot_id), ladder)
    check_qmgr(qmgr, paths.network.defined, snapshot_id)
    advice = study.advise(PutVolume(qmgr, options.object_name), options.want, paths)
    if lake.read_or_empty(MESSAGES.name).where(F.col(c.QMGR) == qmgr).isEmpty():
        return advice
    weights = {(x[c.DEST_QMGR], x[c.CHANNEL]): x["advised"] for x in advice.weights}
    changed = study.with_weights(paths, weights)
    try:
        routed = replay(lake, changed, route_options(context.settings), qmgr)
    except ClwlError as error:
        return replace(advice, warnings=[f"{qmgr}'s other traffic was not simulated: {error}"])
    return study.beside_traffic(advice, routed.routes)
