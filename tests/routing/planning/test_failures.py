"""A plan that fails names the step and the object, and a binding names the destination."""

import pytest
from support.estates.small_worlds import alias, qmgr, queue, rcvr, remote, topic

from clwl_spark.mq.algorithm.resolution import Request, header_qmgr
from clwl_spark.mq.vocabulary import FailedStep
from clwl_spark.routing.paths.put_plans import plan_requests
from clwl_spark.routing.planning.plans import RuleSet

DEFINITIONS = (
    qmgr("L", defxmitq="PLAIN", queues_complete=True),
    rcvr("L"),
    rcvr("B"),
    queue("B", "FAR", "K"),
    queue("B", "FULL", "K", put_enabled=False),
    queue("L", "PLAIN"),
    queue("L", "SHUT", put_enabled=False),
    queue("L", "TO.B", usage="XMITQ", clchname="TO.B", put_enabled=False),
    queue("L", "STREAMS", streamq="SHUT", strmqos="MUSTDUP"),
    queue("L", "HERE", "K", streamq="NONE", strmqos="MUSTDUP"),
    alias("L", "A.SHUT", "PLAIN", put_enabled=False),
    alias("L", "A.FAR", "FAR"),
    alias("L", "A.QUIET", "QUIET", targtype="TOPIC"),
    alias("L", "A.NONE", "NONE", targtype="TOPIC"),
    remote("L", "R.SHUT", "X", "B", put_enabled=False),
    remote("L", "R.NONE", "X", "B", xmitq="NONE"),
    remote("L", "QM.SHUT", "", "B", put_enabled=False),
    remote("L", "ONE", "", "TWO"),
    remote("L", "TWO", "", "ONE"),
    topic("L", "QUIET", "quiet", "", pub_enabled=False),
    alias("L", "SHUT.NONE", "NONE", targtype="TOPIC", put_enabled=False),
    alias("L", "SHUT.QUIET", "QUIET", targtype="TOPIC", put_enabled=False),
    remote("L", "R.BLANK", "FAR", "", xmitq="TO.B"),
    remote("L", "ME", "", "L", xmitq="NONE"),
    qmgr("OLD"),
    alias("OLD", "SHUT.NONE", "NONE", targtype="TOPIC", put_enabled=False),
    remote("OLD", "R.BLANK", "FAR", "", xmitq="TO.B"),
    remote("OLD", "R.NONE", "X", "B", xmitq="NONE"),
)
FAILURES = {
    ("L", "PLAIN", ""): (0, None, ""),
    ("L", "FAR", "L"): (2085, "OBJECT_NAME", "FAR"),
    ("L", "A.SHUT", ""): (2051, "ALIAS", "A.SHUT"),
    ("L", "A.FAR", "L"): (2082, "ALIAS_TARGET", "FAR"),
    ("L", "A.NONE", ""): (2082, "ALIAS_TARGET", "NONE"),
    ("L", "SHUT", ""): (2051, "LOCAL_QUEUE", "SHUT"),
    ("L", "R.SHUT", ""): (2051, "REMOTE_QUEUE", "R.SHUT"),
    ("L", "X", "QM.SHUT"): (2051, "QMGR_ALIAS", "QM.SHUT"),
    ("L", "X", "PLAIN"): (2092, "QMGR_NAME", "PLAIN"),
    ("L", "R.NONE", ""): (2196, "XMITQ", "NONE"),
    ("OLD", "R.NONE", ""): (0, None, ""),  # its queues may not all be known
    ("L", "X", "ELSEWHERE"): (2199, "DEFXMITQ", "PLAIN"),
    ("L", "X", "ONE"): (2189, "LOOP", "ONE"),
    ("L", "A.QUIET", ""): (2051, "TOPIC", "QUIET"),
    ("L", "SHUT.NONE", ""): (2082, "ALIAS_TARGET", "NONE"),
    ("L", "SHUT.QUIET", ""): (2051, "ALIAS", "SHUT.QUIET"),
    ("OLD", "SHUT.NONE", ""): (2051, "ALIAS", "SHUT.NONE"),
    ("L", "R.BLANK", ""): (2087, "REMOTE_QUEUE", "R.BLANK"),
    ("OLD", "R.BLANK", ""): (0, None, ""),
    ("L", "PLAIN", "ME"): (0, None, ""),
    ("L", "FULL", ""): (2268, "CHOICE", "FULL"),
    ("L", "FAR", ""): (2051, "CLUSTER_XMITQ", "TO.B"),
    ("L", "STREAMS", ""): (2051, "STREAMQ", "SHUT"),
    ("L", "HERE", ""): (2085, "STREAMQ", "NONE"),
}


@pytest.mark.quick
def test_a_plan_names_the_step_and_the_object_that_failed(planning):
    requests = {x: Request("S1", x[0], "QUEUE", *x[1:]) for x in FAILURES}
    plans = plan_requests(list(requests.values()), planning(*DEFINITIONS).topology, RuleSet())
    names = ("reason", "failed_step", "failed_object")
    assert {x: tuple(plans[y].plan[z] for z in names) for x, y in requests.items()} == FAILURES
    assert {step for _, step, _ in FAILURES.values()} == {None, *FailedStep}


@pytest.mark.parametrize(
    ("kind", "bind", "defbind", "in_group", "named"),
    [
        ("QUEUE", "AS_Q_DEF", "OPEN", False, "DEST"),
        ("QUEUE", "AS_Q_DEF", "NOTFIXED", True, ""),
        ("QUEUE", "AS_Q_DEF", "GROUP", True, "DEST"),
        ("QUEUE", "ON_GROUP", "OPEN", False, ""),
        ("QUEUE", "NOT_FIXED", "OPEN", True, ""),
        ("QUEUE", "ON_OPEN", "NOTFIXED", False, "DEST"),
        ("QMGR", "ON_OPEN", "OPEN", False, "ASKED"),
    ],
)
def test_the_header_names_the_destination_of_a_bound_message(kind, bind, defbind, in_group, named):
    assert header_qmgr(kind, "ASKED", "DEST", bind, defbind, in_group=in_group) == named
