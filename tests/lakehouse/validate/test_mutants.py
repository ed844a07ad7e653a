"""Every gate reports its mutant, which is a corrupted copy of a good snapshot."""

import pytest
from lakehouse.validate.gate_worlds import (
    adding,
    changed,
    complaints,
    good_world,
    judged,
    rows_of,
    setting,
)
from lakehouse.validate.mutants import LINT, MUTANTS, ON_PATHS
from support.estates.small_worlds import alias, qmgr, queue, rcvr, remote, sender
from support.gates_on_rows import run_gates_on_rows

from clwl_spark.lakehouse.validate.results import GateScope, GateVerdict
from clwl_spark.lakehouse.validate.suites import Gates, load_gates

GATES = load_gates(GateScope.TOPOLOGY)
LARGE_CLUSTERS = {"cluster-size", "channels-of-queue-manager"}
RULES = Gates((), GATES.rules)
RULE_IDS = {rule.words.id for rule in GATES.rules}


def _counts(gates, *changes, spark=None):
    """Run only the named rules on a changed world, and return each one's number of failing rows."""
    rules = tuple(rule for rule in GATES.rules if rule.words.id in gates)
    results = judged(changed(*changes), Gates((), rules), spark)
    assert GateVerdict.ERROR not in {result.verdict for result in results}
    return {result.gate: result.found.failing for result in results}


def _only(gates):
    expectations = tuple(each for each in GATES.expectations if each.words.id in gates)
    return Gates(expectations, tuple(rule for rule in GATES.rules if rule.words.id in gates))


def _failing(gate, *changes):
    return _counts({gate}, *changes)[gate]


def test_every_gate_has_a_mutant():
    assert set(GATES.ids) == set(MUTANTS | ON_PATHS)
    outside = ("queue-outside-its-cluster", "topic-outside-its-cluster")
    assert set(GATES.only_lint().ids) == {*LINT, *ON_PATHS, *outside}
    assert len(LINT) >= 30


def test_no_gate_says_anything_of_a_good_snapshot():
    results = run_gates_on_rows(rows_of(good_world()), GATES)
    assert {x.gate: x.found.error for x in results if x.verdict != GateVerdict.PASSED} == {}
    assert [x.gate for x in results] == GATES.ids


@pytest.mark.full
@pytest.mark.slow
@pytest.mark.parametrize("gate", [gate for gate in MUTANTS if gate not in LINT])
def test_a_corruption_is_reported_by_its_gates(gate):
    changes, expected = MUTANTS[gate]
    assert gate in expected
    assert complaints(changed(*changes), _only(expected)) == expected


@pytest.mark.core
@pytest.mark.parametrize(
    "gate", [pytest.param(x, marks=pytest.mark.full) if x in LARGE_CLUSTERS else x for x in LINT]
)
def test_a_lint_fault_is_described_by_its_rule_and_reported_by_no_other(gate):
    changes, expected = LINT[gate]
    results = judged(changed(*changes), RULES)
    assert GateVerdict.ERROR not in {result.verdict for result in results}
    failed = {x.gate: x.found for x in results if x.verdict == GateVerdict.FAILED}
    assert failed.keys() == expected & RULE_IDS
    assert failed[gate].failing == len(failed[gate].rows) > 0
    assert all(row["detail"] for row in failed[gate].rows)


@pytest.mark.parametrize(("clwlmruc", "found"), [(3, 0), (2, 2)])
def test_channels_to_a_queue_manager_itself_need_no_place_among_the_recent(clwlmruc, found):
    """QM1 has two CLUSRCVRs in K, and sends over those of three others there, as in L."""
    second_receiver = adding(rcvr("QM1", channel="TO.QM1.B"))
    limit = setting("queue_managers", {"qmgr": "QM1"}, clwlmruc=clwlmruc)
    assert _failing("few-recent-channels", second_receiver, limit) == found


@pytest.mark.parametrize(
    ("gate", "of_fr1", "found"),
    [
        ("sender-conname", {"conname": "FR2"}, 0),
        ("sender-conname", {"conname": "fr2 (1414)"}, 0),
        ("sender-conname", {"conname": "r2(1414)"}, 1),
        ("sender-conname", {"conname": "fr2(1415)"}, 1),
        ("conname-of-two", {"conname": "QM1"}, 1),
        ("conname-of-two", {"conname": "qm1(1415)"}, 0),
    ],
)
def test_a_conname_without_a_port_is_that_of_1414(gate, of_fr1, found):
    """Whole names are compared, and their case does not count."""
    channel = {"channel": "TO.FR2", "cluster": "K"}
    where = {"cluster_senders": {"qmgr": "FR1", **channel}, "cluster_channels": {"qmgr": "QM2"}}
    table = "cluster_senders" if gate == "sender-conname" else "cluster_channels"
    assert _failing(gate, setting(table, where[table], **of_fr1)) == found


def _second_of_qm2(**attributes):
    """A second CLUSRCVR of QM2 in K."""
    return adding(rcvr("QM2", channel="TO.QM2.B", conname="qm2(1415)", **attributes))


def _channels(qmgr, **attributes):
    return setting("cluster_channels", {"qmgr": qmgr, "observer": "*"}, **attributes)


_RANKED = [_channels("QM1", clwlrank=5), _channels("QM2", clwlrank=5)]
_QUEUE_RANK = setting("queues", {"qmgr": "QM2", "queue": "APP.Q"}, clwlrank=5)
_LOW_RANK = adding(rcvr("QM3"), queue("QM3", "APP.Q", "K", defbind="NOTFIXED"))
_OUTSIDE = adding(
    rcvr("XX", "Z"), rcvr("XY", "Z"), sender("XX", "QM2", "STOPPED"), sender("XX", "QM1", "STOPPED")
)
_NEITHER = {"rank-behind-stopped": 0, "queue-rank-behind-stopped": 0}


@pytest.mark.slow
@pytest.mark.full
@pytest.mark.parametrize(
    ("changes", "found"),
    [
        ([*_RANKED, _QUEUE_RANK, _LOW_RANK], {**_NEITHER, "queue-rank-behind-stopped": 1}),
        ([*_RANKED, _LOW_RANK], _NEITHER),
        ([_QUEUE_RANK, _channels("QM1", clwlrank=5)], _NEITHER),
        ([_QUEUE_RANK, _OUTSIDE], {**_NEITHER, "queue-rank-behind-stopped": 1}),
        ([_channels("QM2", clwlrank=5), _OUTSIDE], {**_NEITHER, "rank-behind-stopped": 2}),
        ([_second_of_qm2(netprty=0), _channels("QM2", netprty=4)], {"double-share": 2}),
        ([_channels("QM2", clwlprty=4), _second_of_qm2()], {"double-share": 0}),
        ([_channels("QM2", clwlrank=4), _second_of_qm2()], {"double-share": 0}),
        ([_channels("QM1", clwlprty=4), _second_of_qm2()], {"double-share": 0}),
        ([setting("queues", {"qmgr": "QM2"}, clwlprty=4), _second_of_qm2()], {"double-share": 0}),
        ([setting("queues", {"qmgr": "QM1"}, put_enabled=False), _second_of_qm2()],
         {"double-share": 0}),
    ],
)  # fmt: skip
def test_rules_on_routes_and_their_near_misses(changes, found, spark):
    assert _counts(found, *changes, spark=spark) == found


@pytest.mark.slow
@pytest.mark.full
@pytest.mark.parametrize("gate", [None, *ON_PATHS])
def test_a_fault_on_a_path_is_reported_by_its_gates_and_only_warns(gate, spark):
    changes, expected = ON_PATHS.get(gate, ([], set()))
    assert complaints(changed(*changes), RULES, spark) == expected
    assert all(x.severity == "warn" for x in GATES.rules if x.words.id in expected)


def _pattern(clchname, name="FITS"):
    return adding(queue("FR1", name, usage="XMITQ", clchname=clchname))


@pytest.mark.parametrize(
    ("changes", "found"),
    [
        ([_channels("QM2", netprty=4)], {"netprty-alone": 2}),
        ([_channels("QM2", netprty=4), _second_of_qm2()], {"netprty-alone": 0}),
        ([_pattern("TO.F*1"), _pattern("TO.FR1", "ALSO")],
         {"overlapping-clchname": 0, "clchname-without-channel": 2}),
        ([_OUTSIDE, _pattern("TO.X*"), _pattern("TO.XX", "ALSO")],
         {"overlapping-clchname": 0, "clchname-without-channel": 2}),
        ([_pattern("TO.qm1")], {"overlapping-clchname": 0, "clchname-without-channel": 1}),
        ([_pattern("*QM1")], {"overlapping-clchname": 1, "clchname-without-channel": 0}),
        ([setting("topics", {"qmgr": "FR1"}, pub_scope="QMGR")], {"topic-definitions-differ": 1}),
        ([setting("topics", {"qmgr": "FR1"}, sub_scope="ALL")], {"topic-definitions-differ": 1}),
        ([setting("topics", {"qmgr": "FR1"}, sub_enabled=False)], {"topic-definitions-differ": 1}),
        ([setting("topics", {"qmgr": "FR1"}, sub_enabled=True)], {"topic-definitions-differ": 0}),
        ([setting("topics", {"qmgr": "FR1"}, topicstr="/new")], {"topic-definitions-differ": 1}),
        ([setting("queues", {"queue": "APP.ALIAS"}, target="MGR"),
          adding(remote("QM1", "MGR", "", "QM1", cluster="K"))], {"alias-target": 1}),
        ([adding(alias("QM1", "TO.NEWS", "NEWS"))], {"alias-target": 0}),
        ([adding(queue("FR1", "MODEL", qtype="QMODEL"), alias("FR1", "TO.MODEL", "MODEL"))],
         {"alias-target": 1}),
        ([adding(sender("QM1", "SYSTEM.TEMPUUID.fr2(1414)", "RETRYING", "TO.FR2"))],
         {"temporary-name": 1, "status-of-unknown-channel": 0}),
        *(([adding(alias(owner, "APP.IN", "APP.Q", cluster="K", **more))],
           {"alias-bound-on-open": count})
          for owner, more, count in (
              ("FR1", {"defbind": "GROUP"}, 1), ("FR1", {"defbind": "NOTFIXED"}, 0),
              ("FR1", {"targtype": "TOPIC"}, 0), ("QM1", {}, 0))),
        ([setting("cluster_channels", {"observer": "*"}, suspended=True), _second_of_qm2()],
         {"all-suspended": 2}),
        ([setting("cluster_channels", {"qmgr": "QM2"}, suspended=True), _second_of_qm2()],
         {"all-suspended": 0}),
    ],
)  # fmt: skip
def test_what_a_rule_is_about_and_near_misses(changes, found):
    assert _counts(found, *changes) == found


@pytest.mark.parametrize(
    ("gate", "change"),
    [
        ("queues.qmgr", adding(queue("", "A"))),
        ("cluster_channels.qmgr", adding(rcvr("", channel="TO.NOBODY"))),
        ("queues.name-characters", adding(queue("FR1", "A\n"))),
        ("cluster_channels.name-characters", adding(rcvr("FR1", channel="TO.FR1\n"))),
        ("queue_managers.name-characters", adding(qmgr("FR1\n"))),
    ],
)
def test_what_looks_like_a_name_and_is_none_is_told(gate, change):
    assert gate in complaints(changed(change), _only({gate}))


@pytest.mark.parametrize(("conname", "found"), [(None, 0), ("other(1414)", 1)])
def test_a_conname_that_is_not_known_contradicts_none(conname, found):
    in_l = setting("cluster_channels", {"qmgr": "QM1", "cluster": "L"}, conname=conname)
    assert _failing("one-attribute-set", in_l) == found


@pytest.mark.parametrize(
    ("conname", "strange", "shared"),
    [("c(1415), A", 0, 1), ("b", 0, 1), ("a,d", 1, 1), ("d,c", 1, 0)],
)
def test_lists_of_connames_are_compared_address_by_address(conname, strange, shared):
    of_fr2 = _channels("FR2", conname="a(1414),b,c(1415)")
    to_fr2 = setting("cluster_senders", {"channel": "TO.FR2"}, conname="b")
    of_fr1 = setting("cluster_senders", {"qmgr": "FR1", "channel": "TO.FR2"}, conname=conname)
    assert bool(_failing("sender-conname", of_fr2, to_fr2, of_fr1)) == strange
    assert _failing("conname-of-two", of_fr2, _channels("QM2", conname=conname)) == shared


@pytest.mark.parametrize("gate", ["conname-of-two", "sender-conname"])
def test_a_conname_that_is_a_port_alone_is_of_each_ones_own_host(gate):
    assert _failing(gate, setting("cluster_channels", {}, conname="(1415)")) == 0


_ANY_ON_QM1 = setting("queue_managers", {"qmgr": "QM1"}, clwluseq="ANY")


@pytest.mark.parametrize(
    ("changes", "found"),
    [
        ([_ANY_ON_QM1], 2),
        ([_ANY_ON_QM1, setting("queues", {"qmgr": "QM2"}, clwluseq="ANY")], 0),
        ([_ANY_ON_QM1, setting("queue_managers", {"qmgr": "QM2"}, observer="QM1")], 0),
        ([setting("queues", {"qmgr": "QM2"}, clwluseq="LOCAL")], 0),
    ],
)
def test_clwluseq_qmgr_is_that_of_the_queue_manager_where_it_is_known(changes, found):
    assert _failing("instances-clwluseq", *changes) == found


def test_a_weight_serves_the_queues_of_all_clusters_of_its_channel():
    apart = setting("queues", {"queue": "NEWS.Q"}, cluster="L")
    assert _failing("weight-of-many-queues", apart, _channels("QM2", clwlwght=75)) == 1


@pytest.mark.parametrize("attribute", ["netprty", "clwlprty", "clwlrank"])
def test_a_reserve_in_another_cluster_is_no_double_share(attribute):
    first = setting("cluster_channels", {"channel": "TO.QM2.L"}, **{attribute: 1})
    assert _failing("double-share-by-clusters", *LINT["double-share-by-clusters"][0], first) == 0


@pytest.mark.parametrize(("cluster", "found"), [("L", 0), ("ALONE", 1)])
def test_netprty_chooses_between_clusters_that_another_is_in_too(cluster, found):
    own = {"channel": "TO.QM2.L", "cluster": cluster, "netprty": 1}
    second = setting("cluster_channels", {"qmgr": "QM2", "cluster": "L"}, **own)
    assert _failing("netprty-alone", second) == found


@pytest.mark.parametrize(
    ("origin", "found"),
    [
        ({"source": "QM3.mqsc:4"}, 1),
        ({"observer": "QM3"}, 0),
        ({"source": "FR1.txt:7, as FR1 shows it"}, 0),
    ],
)
def test_a_clussdr_is_missed_only_where_definitions_of_channels_were_read(origin, found):
    assert _failing("receiver-without-sender", adding(qmgr("QM3"), rcvr("QM3", **origin))) == found


def test_a_stale_queue_is_told_with_what_is_seen_of_put():
    world = changed(setting("queues", {"observer": "QM1"}, put_enabled=False))
    (told,) = (x for x in judged(world, RULES) if x.gate == "stale-queue")
    assert [x["detail"] for x in told.found.rows] == [
        "seen with CLWLRANK 0, CLWLPRTY 0, DEFBIND NOTFIXED, PUT(DISABLED)"
    ]


def test_every_gate_says_why_and_what_to_do():
    for gate in (*GATES.expectations, *GATES.rules):
        words = gate.words
        assert words.title.endswith("."), words.id
        assert words.why.endswith("."), words.id
        assert words.remedy.endswith("."), words.id
