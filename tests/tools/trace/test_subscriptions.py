"""A trace follows a publication to the subscriptions that receive it."""

import pytest
from support.estates.small_worlds import proxy, qmgr, rcvr, tables, topic
from tools.trace.way_files import lake_of

from clwl_spark.routing.paths.model import Put
from clwl_spark.tools.trace.trace import TraceRequest, trace

pytestmark = pytest.mark.full


def sub(name, sub_name, topicstr, **attributes):
    """A user subscription on queue manager `name`."""
    row = {"qmgr": name, "sub_name": sub_name, "topicstr": topicstr, "subtype": "USER"}
    return "subscriptions", row | {"dest": f"{sub_name}.IN"} | attributes


def direct():
    """L publishes to two others; on D only some subscriptions get what comes from elsewhere."""
    world = tables(
        *(x for name in ("L", "D", "E") for x in (qmgr(name), rcvr(name))),
        topic("L", "NEWS", "/n", clroute="DIRECT"),
        topic("D", "HERE", "/n/here", cluster="", sub_scope="QMGR"),
        proxy("L", "/n/#", "D"),
        proxy("L", "/n/#", "E"),
        sub("L", "OWN", "/n/+", sub_scope="QMGR"),
        sub("D", "ALL", "/n/here", sub_scope="ALL"),
        sub("D", "BY.TOPIC", "/n/here"),
        sub("D", "CHARS", "/n/h*", wschema="CHAR"),
        sub("D", "LEVELS", "/n/h*"),
        sub("D", "OTHER", "/m/#"),
    )
    return {table: rows for table, rows in world.items() if table != "snapshots"}


@pytest.fixture(scope="module")
def lake(spark, tmp_path_factory):
    return lake_of(spark, tmp_path_factory.mktemp("publications") / "lake", {"direct": direct()})


def traced(lake, snapshot_id, qmgr_, topicstr):
    place = Put(qmgr_, topicstr, object_type="TOPIC")
    found = trace(lake, TraceRequest(place, snapshot_id=snapshot_id))
    return {(x.qmgr, x.sub_name) for x in found.subscriptions}


def test_scope_and_wildcards_decide_which_subscriptions_get_it(lake):
    # BY.TOPIC has the scope of HERE, which keeps it to D's own publications.
    assert traced(lake, "direct", "L", "/n/here") == {("L", "OWN"), ("D", "ALL"), ("D", "CHARS")}
    assert traced(lake, "direct", "D", "/n/here") == {
        ("D", "ALL"), ("D", "BY.TOPIC"), ("D", "CHARS")
    }  # fmt: skip
