"""The status of a sender channel shows whether its transmission queue's overflow has ended."""

import pytest
from support.estates.small_estates import member, network_of, shown

from clwl_spark.tools.report.repairs import _is_served

pytestmark = pytest.mark.full

RUNNING_CLUSTER_SENDER = "CHANNEL(K.B) CHLTYPE(CLUSSDR) RQMNAME(B) STATUS(RUNNING)"


@pytest.mark.parametrize(
    ("status", "others", "is_served"),
    [("RUNNING", [], True), ("RETRYING", [], False), ("RETRYING", [RUNNING_CLUSTER_SENDER], False)],
)
def test_a_queue_is_served_only_while_its_own_sender_runs(spark, status, others, is_served):
    definitions = (
        "DEFINE QLOCAL(FAR) USAGE(XMITQ)",
        "DEFINE CHANNEL(A.FAR) CHLTYPE(SDR) XMITQ(FAR) CONNAME('far')",
    )
    sender = f"CHANNEL(A.FAR) CHLTYPE(SDR) XMITQ(FAR) RQMNAME(FAR) STATUS({status})"
    network = network_of(spark, member("A", *definitions), shown("A", "CHSTATUS", sender, *others))
    assert _is_served(network, network.queue("A", "FAR")) is is_served


SCTQ = "SYSTEM.CLUSTER.TRANSMIT.QUEUE"
DEFINITIONS = (
    f"DEFINE QLOCAL({SCTQ}) USAGE(XMITQ) REPLACE",
    "DEFINE QLOCAL(TO.C) USAGE(XMITQ) CLCHNAME(K.C*)",
    "DEFINE QLOCAL(FAR) USAGE(XMITQ)",
    "DEFINE CHANNEL(A.FAR) CHLTYPE(SDR) XMITQ(FAR) CONNAME('far')",
    "DEFINE QLOCAL(NEAR) USAGE(XMITQ)",
    "DEFINE CHANNEL(A.NEAR) CHLTYPE(SDR) XMITQ(NEAR) CONNAME('near')",
)


@pytest.mark.parametrize(
    ("statuses", "served"),
    [
        ([("K.B", "CLUSSDR", "RUNNING")], [SCTQ]),
        ([("K.C", "CLUSSDR", "RUNNING")], ["TO.C"]),
        ([("A.NEAR", "SDR", "RUNNING")], ["NEAR"]),
        ([("UNDEFINED", "SVR", "RUNNING")], []),
        ([("A.FAR", "SDR", "RUNNING"), ("K.B", "CLUSSDR", "RETRYING")], ["FAR"]),
        ([("A.FAR", "SDR", "RUNNING"), ("UNDEFINED", "SVR", "RETRYING")], []),
        ([("K.B", "CLUSSDR", "RUNNING"), ("K.C", "CLUSSDR", "RETRYING")], []),
    ],
)
def test_a_status_without_xmitq_proves_only_the_defined_queue_served(spark, statuses, served):
    lines = [
        f"CHANNEL({channel}) CHLTYPE({chltype}) RQMNAME(B) STATUS({status})"
        for channel, chltype, status in statuses
    ]
    network = network_of(spark, member("A", *DEFINITIONS), shown("A", "CHSTATUS", *lines))
    queues = (SCTQ, "TO.C", "FAR", "NEAR")
    assert [name for name in queues if _is_served(network, network.queue("A", name))] == served
