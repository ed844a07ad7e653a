"""A queue-sharing group's object is the same on all members, for every command.

SHOP --sender--> QSG1 (MQ1, MQ2) --shared sender--> FAR
TILL --cluster K--^
"""

import pytest
from support.estates.outage_estate import at
from support.estates.small_estates import member, network_of, script, shown, write

import clwl_spark as cw
from clwl_spark.routing.paths.channels import sender_crossing
from clwl_spark.routing.paths.queues import delivery_ending

pytestmark = [pytest.mark.full, pytest.mark.slow]

SHARED = "QSGDISP(SHARED) CFSTRUCT(APP)"
PAY = f"DEFINE QLOCAL(PAY) {SHARED} CLUSTER(K) DEFBIND(NOTFIXED) MAXDEPTH(100)"
DISABLE = "ALTER QLOCAL(PAY) QSGDISP(SHARED) PUT(DISABLED)"
OBJECTS = (
    f"DEFINE QLOCAL(FAR) {SHARED} USAGE(XMITQ)",
    "DEFINE CHANNEL(TO.FAR) CHLTYPE(SDR) QSGDISP(GROUP) XMITQ(FAR) CONNAME('far')",
    "DEFINE CHANNEL(TO.QSG1) CHLTYPE(RCVR) QSGDISP(GROUP)",
    "DEFINE QALIAS(BILL) QSGDISP(GROUP) TARGET(PAY)",
    "DEFINE QREMOTE(OUT) QSGDISP(GROUP) RNAME(IN) RQMNAME(FAR)",
)
SENDER = "CHANNEL(TO.FAR) CHLTYPE(SDR) XMITQ(FAR) RQMNAME(FAR) STATUS({})"
RETRYING = shown("MQ1", "CHSTATUS", SENDER.format("RETRYING"))


def estate(first=PAY, second=PAY, group="QSG1"):
    return [
        member("TILL", "ALTER QMGR REPOS(K)"),
        member("MQ1", *OBJECTS, first),
        member("MQ2", second),
        shown("MQ1", "QMGR", "QMNAME(MQ1) QSGNAME(QSG1)"),
        shown("MQ2", "QMGR", f"QMNAME(MQ2) QSGNAME({group})"),
        script("FAR", "DEFINE CHANNEL(TO.FAR) CHLTYPE(RCVR)", "DEFINE QLOCAL(IN)"),
        script(
            "SHOP",
            "DEFINE QLOCAL(QSG1) USAGE(XMITQ)",
            "DEFINE CHANNEL(TO.QSG1) CHLTYPE(SDR) XMITQ(QSG1) CONNAME('group')",
            "DEFINE QREMOTE(ORDERS) RNAME(PAY) RQMNAME(QSG1)",
        ),
    ]


@pytest.fixture(scope="module")
def lake(spark, tmp_path_factory):
    folder = tmp_path_factory.mktemp("group")
    with cw.lake(folder / "lake", spark=spark) as opened:
        opened.ingest(write(folder / "in", *estate()), "S", valid_from=at(0))
        yield opened


@pytest.mark.core
@pytest.mark.parametrize(("group", "is_shared"), [("QSG1", True), ("QSG2", False)])
def test_only_members_of_one_group_share_objects_and_depths(spark, group, is_shared):
    full = shown("MQ1", "QSTATUS", "QUEUE(PAY) TYPE(QUEUE) CURDEPTH(100) IPPROCS(0)")
    network = network_of(spark, *estate(group=group), full)
    assert bool(network.queue("MQ2", "BILL")) == is_shared
    assert (delivery_ending(network, "MQ2", "PAY", 0).reason == 2053) == is_shared


def test_a_retrying_shared_channel_has_no_healthy_twin(spark):
    second = "\n".join(OBJECTS)
    network = network_of(spark, *estate(second=second), RETRYING)
    assert sender_crossing(network, "MQ2", "FAR", "FAR", 0).wait.cause == "CHANNEL_DOWN"


def test_a_script_for_one_member_changes_all(lake, tmp_path):
    found = lake.review(
        script=write(tmp_path / "change", script("MQ1", DISABLE)), back_out=tmp_path / "undo"
    )
    assert found.verdict == "harm"
    assert all(x in str(found) for x in ("MQ1", "MQ2"))
    (undo,) = (tmp_path / "undo").glob("*.mqsc")
    assert "DISP(" in undo.read_text()


@pytest.mark.parametrize(
    ("changes", "sender", "verdict"),
    [
        (["endmqm MQ1"], ("SHOP", "ORDERS"), "ok"),
        (["endmqm MQ1", "endmqm MQ2"], ("SHOP", "ORDERS"), "harm"),
    ],
)
def test_a_what_if_treats_the_group_as_one(lake, changes, sender, verdict):
    found = lake.what_if(*changes, puts={sender: 10})
    assert found.to_json()["verdict"] == verdict


def test_a_shared_queue_that_leaves_one_members_dump_is_deleted(lake, tmp_path):
    def dumps(name, first):
        texts = estate(first=first)
        texts[1] = texts[1].replace("\n", "\n* Command issued: dmpmqcfg -m MQ1 -a\n", 1)
        return write(tmp_path / name, *texts)

    assert lake.review(dumps("before", PAY), dumps("after", "")).verdict == "harm"


def test_an_edit_of_one_members_listing_changes_the_shared_channel(lake, tmp_path):
    listed = "\n".join(OBJECTS)
    edited = listed.replace("CONNAME('far')", "CONNAME('far') SSLCIPH(ANY_TLS13)")
    before, after = (
        write(tmp_path / x, *estate(second=y)) for x, y in (("a", listed), ("b", edited))
    )
    assert lake.review(before, after).verdict == "harm"


def test_a_shared_channel_can_start_with_any_members_copy(lake, tmp_path):
    change = script("MQ2", "ALTER CHANNEL(TO.FAR) CHLTYPE(SDR) QSGDISP(COPY) SSLCIPH(ANY_TLS13)")
    assert lake.review(script=write(tmp_path / "change", change)).verdict == "unknown"


def test_any_member_can_accept_a_channel_to_the_group(lake, tmp_path):
    change = "DELETE CHANNEL(TO.QSG1) QSGDISP(COPY)"
    found = lake.review(script=write(tmp_path / "change", script("MQ2", change)))
    assert found.verdict == "unknown", str(found)
