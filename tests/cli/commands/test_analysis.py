"""Commands, called with Python values instead of through the command line."""

from datetime import UTC, datetime, timedelta

import pytest
from support.estates.small_worlds import qmgr, queue, rcvr, remote, tables
from tools.trace.way_files import lake_of

from clwl_spark.cli.commands.validate import ValidateOptions
from clwl_spark.errors import UsageError
from clwl_spark.lakehouse.context import Context
from clwl_spark.settings import read_settings
from clwl_spark.tools.advise import command as advise
from clwl_spark.tools.advise.command import AdviseOptions
from clwl_spark.tools.conform.command import ConformOptions, ConformResult
from clwl_spark.tools.conform.model import Conformity, Difference
from clwl_spark.tools.incident.command import IncidentOptions
from clwl_spark.tools.reallocate.command import ReallocateOptions
from clwl_spark.tools.separation.command import SeparationOptions
from clwl_spark.tools.share_queue.command import ShareQueueOptions
from clwl_spark.tools.shares import command as shares
from clwl_spark.tools.shares.command import SharesOptions
from clwl_spark.tools.trace.command import TraceOptions
from clwl_spark.tools.xmitq.command import XmitqOptions

NOON = datetime(2026, 9, 14, 12, tzinfo=UTC)


def world(*hosts):
    rows = tables(
        qmgr("EDGE"),
        remote("EDGE", "ORDERS", "Q", "QMB", xmitq="TO.GATE"),
        queue("EDGE", "TO.GATE", usage="XMITQ"),
        *(x for name in ("QMA", "QMB", "QMC") for x in (qmgr(name), rcvr(name))),
        *(queue(name, "Q", "K") for name in hosts),
    )
    return {table: found for table, found in rows.items() if table != "snapshots"}


@pytest.fixture
def context(spark, tmp_path):
    named = {"one": world("QMB"), "two": world("QMB", "QMC")}
    return Context(lake_of(spark, tmp_path / "lake", named), read_settings())


@pytest.mark.full
def test_shares_and_advice_take_mappings(context):
    result = shares.run(context, SharesOptions("QMA", {"Q": 3})).to_json()
    found = {x["dest_qmgr"]: x["share"] for x in result["queue_managers"]}
    assert (result["snapshot_id"], found) == ("two", {"QMB": 0.5, "QMC": 0.5})
    advice = advise.run(context, AdviseOptions("Q", "QMA", want={"QMB": 3, "QMC": 1}))
    assert [x["after"] for x in advice.shares] == pytest.approx([0.75, 0.25])


@pytest.mark.parametrize(
    ("compared", "agree", "fail_under", "failed"),
    [(10, 9, 0.9, False), (10, 8, 0.9, True), (0, 0, 0.0, True), (10, 0, None, False)],
)
def test_conform_fails_if_too_few_messages_agree(compared, agree, fail_under, failed):
    wrong = Difference("unknown route", "QM1", "Q", compared - agree, "", (), "")
    conformity = Conformity(10, compared, 0, [], [], [], [], differences=[wrong])
    assert ConformResult(conformity, fail_under).failed is failed


def test_putting_applications_can_be_a_mapping_or_pairs():
    mapping, pairs = (ShareQueueOptions(get={"A": 1}, put=x) for x in ({"B": 2}, [("B", 2)]))
    assert mapping.entries == pairs.entries
    assert mapping.entries["putters"] == [{"queue_manager": "B", "rate": 2}]


@pytest.mark.parametrize(
    ("build", "message"),
    [
        (lambda: TraceOptions("QMA", "Q", via="NOWHERE"), "invalid via"),
        (lambda: IncidentOptions("Q", NOON, object_type="PIPE"), "invalid object_type"),
        (lambda: SharesOptions("QMA", {}), "specify which puts"),
        (lambda: SharesOptions("QMA", {"Q": 1.5}), "integer count"),
        (lambda: AdviseOptions("Q", "QMA", {"QMB": 1}, "QMD"), "only one"),
        (lambda: AdviseOptions("Q", want={"QMB": 1}), "--from"),
        (lambda: AdviseOptions("Q", "QMA", want={"QMB": 0}), "positive whole number"),
        (lambda: AdviseOptions("Q", "QMA", add_host=" "), "blank"),
        (lambda: ConformOptions(fail_under=90), "between 0 and 1"),
        (lambda: SeparationOptions(limit=0), "at least 1"),
        (lambda: ValidateOptions(outcomes=True, observed=True), "cannot be combined"),
        (lambda: XmitqOptions("QMA", start_at=NOON), "--channel"),
        (
            lambda: ReallocateOptions("QMA", "C", "STOPPED", NOON, since=NOON + timedelta(hours=1)),
            "not before",
        ),
    ],
)
def test_invalid_options_are_rejected_before_a_lake_is_opened(build, message):
    with pytest.raises(UsageError, match=message):
        build()
