"""Recover the explanations that stored hops refer to, by evaluating one hop of each ending again.

A hop does not record all that decided its ending, such as the channel that brought the message. So
the possibilities are tried until one has the stored ID. An ID also hashes the explanation, which
can quote the length of another message. If none has it, one with the same disposition and cause is
used.
"""

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from functools import partial
from itertools import islice, product
from typing import Final

import pyarrow as pa
import structlog
from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from clwl_spark.errors import UsageError
from clwl_spark.mq.algorithm.resolution import Request
from clwl_spark.mq.vocabulary import Bind, Disposition, Persistence, Reach, Via
from clwl_spark.paths.network import Network
from clwl_spark.planning.name_classes import NameClasses
from clwl_spark.planning.plan_ids import spark_hash
from clwl_spark.routing.links.hops import HopReader
from clwl_spark.routing.links.leg_cases import LegResults
from clwl_spark.routing.links.legs import Leg, arrivals_over
from clwl_spark.routing.plans.plan_maker import index_requests
from clwl_spark.routing.plans.snapshot_paths import timeline_heads
from clwl_spark.routing.router import Router
from clwl_spark.routing.transport.blocks import NAMES
from clwl_spark.rows import Row
from clwl_spark.spark.frames import to_arrow
from clwl_spark.tables import CLUSTER_CHANNELS, MESSAGE_CHANNELS
from clwl_spark.tables import columns as c
from clwl_spark.tables import hops as j

_ROUTE: Final = Leg._fields[2:11]
_NEEDED: Final = (c.SNAPSHOT_ID, c.PLAN_ID, j.HOP, c.OBJECT_TYPE, *NAMES, *_ROUTE, j.ENDS, *j.FINAL)
_TRIED_AT_ONCE: Final = 8


def endings_of(router: Router, hops: DataFrame) -> list[Row]:
    """Return the rows of `hop_endings` for stored hops, or for any selection of them."""
    if missing := [x for x in (j.ENDING_ID, *_NEEDED) if x not in hops.columns]:
        raise UsageError(f"the hops have no column {missing[0]!r}; pass what route() returned")
    if hops.isStreaming:
        raise UsageError("the hops are a stream; pass a batch, such as the stream's sink table")
    length = F.col(c.MSG_LENGTH) if c.MSG_LENGTH in hops.columns else F.lit(None)
    is_known = F.col(c.SNAPSHOT_ID).isin([x.snapshot_id for x in router.refs]).alias("is_known")
    example = F.struct(is_known, length.try_cast("int").alias(c.MSG_LENGTH), *_NEEDED)
    by_id = hops.dropna(subset=j.ENDING_ID).groupBy(j.ENDING_ID).agg(F.max(example).alias("hop"))
    examples = to_arrow(by_id.select(j.ENDING_ID, "hop.*"))
    rows = router.privately(partial(_explain, examples.filter(examples["is_known"])))
    if lacking := examples.num_rows - len({x[j.ENDING_ID] for x in rows}):
        why = "their hops were routed under another topology, or with other options"
        structlog.get_logger().warning("endings not found", endings=lacking, why=why)
    return rows


def _explain(examples: pa.Table, router: Router) -> list[Row]:
    if not examples.num_rows:
        return []
    heads, plans = timeline_heads(router.refs), router.plans(2)
    hops = {x[j.ENDING_ID]: x for x in examples.sort_by(c.SNAPSHOT_ID).to_pylist()}
    classes = router.name_classes()
    requests = {x: _requests(y, heads, classes) for x, y in hops.items()}
    plans.make(index_requests({y for x in requests.values() for y in x}), router.refs)
    reader = HopReader(plans.tables, router.paths_of())
    limits = reader.length_limits(sorted({heads[x[c.SNAPSHOT_ID]] for x in hops.values()}))
    # A path that is cut off has met the hop limit, or is from a stream without whole paths.
    whole = [LegResults(reader, is_last=x) for x in (False, True)]
    expected = LegResults(replace(reader, expected=heads), is_last=False)
    exact: dict[int, Sequence[Row]] = {}
    similar: dict[int, Sequence[Row]] = defaultdict(tuple)
    for results in (*whole, expected):
        waiting = {
            x: _possible_legs(y, requests[x], limits, reader.paths_of(y[c.SNAPSHOT_ID]).network)
            for x, y in hops.items()
        }
        while tried := [
            (x, z) for x, y in waiting.items() if x not in exact for z in islice(y, _TRIED_AT_ONCE)
        ]:
            results.add(x for _, x in tried)
            for ending_id, rows in ((x, z) for x, y in tried if (z := results.endings(y))):
                worst = rows[0] if rows[0][j.COPIES] else {}
                if rows[0][j.ENDING_ID] == ending_id:
                    exact[ending_id] = rows
                elif all(worst.get(x) == hops[ending_id][x] for x in j.FINAL):
                    similar.setdefault(ending_id, rows)
    return [y | {j.ENDING_ID: x} for x in hops for y in exact.get(x, similar[x])]


def _requests(hop: Row, heads: Mapping[str, str], classes: NameClasses | None) -> list[Request]:
    """Return a hop's put, and that of its class. The plan's ID shows the fields that it lacks."""
    steps = (x for x, y in heads.items() if y == heads[hop[c.SNAPSHOT_ID]])
    names = [hop[x] for x in (j.AT_QMGR, c.OBJECT_TYPE, *NAMES)]
    for step, via, scope in product(steps, Via, (None, Reach.QMGR.value)):
        if spark_hash(put := Request._make((step, *names, via.value, scope))) == hop[c.PLAN_ID]:
            return [*dict.fromkeys([put, classes.of(put) if classes else put])]
    return []


def _possible_legs(
    hop: Row, requests: Sequence[Request], limits: Sequence[int], network: Network
) -> Iterator[Leg]:
    """Yield the legs that a hop can have been, the most likely ones first."""
    arrivals = [""]
    if hop[j.HOP] > 1 and requests:
        table = CLUSTER_CHANNELS if requests[0].via == Via.CLUSTER else MESSAGE_CHANNELS
        own = network.snapshot.lookup(table, c.QMGR, [hop[j.AT_QMGR]])
        arrivals = arrivals_over([*sorted({x[c.CHANNEL] for x in own if not x.get(c.XMITQ)}), ""])
    lengths = dict.fromkeys([hop[c.MSG_LENGTH], None, *(x + 1 for x in limits if x >= 0)])
    is_lost = hop[j.DISPOSITION] == Disposition.DISCARDED
    persistence = Persistence.NO if is_lost else Persistence.UNKNOWN
    binds = [Bind.NOT_FIXED.value, *[Bind.ON_OPEN.value] * (hop[j.ENDS] in j.CUT_OFF)]
    for length, arrival, put, bind in product(lengths, arrivals, requests, binds):
        route = {x: hop[x] for x in _ROUTE}
        if route[c.DEST_OBJECT] == hop[c.OBJECT_NAME]:
            route[c.DEST_OBJECT] = put.object_name
        options = (bind, False, persistence, arrival, length)
        yield Leg._make((hop[c.SNAPSHOT_ID], spark_hash(put), *route.values(), *options))
