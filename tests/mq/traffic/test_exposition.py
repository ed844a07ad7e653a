"""Samples of Prometheus's text: which count messages, of what, since when and how many."""

from datetime import UTC, datetime

import pytest

from clwl_spark.mq.traffic.counters import (
    OTHERS,
    Counter,
    identify_counter,
    metric_items,
    parse_metric_count,
)
from clwl_spark.mq.traffic.records import RecordError

PUTS = "ibmmq_queue_mqput_mqput1_count"
SENT = "ibmmq_channel_messages"
SENDER = {"qmgr": "QM1", "channel": "TO.QM2", "type": "CLUSSDR"}
EIGHT = datetime(2026, 9, 14, 8, tzinfo=UTC)


def items(*lines):
    return [x for _, x in metric_items("\n".join(["# 2026-09-14T08:00:00Z", *lines]))]


@pytest.mark.parametrize(
    ("written", "number"),
    [("0", 0), ("-0", 0), ("1.47655e+05", 147_655), (7.0, 7), (str(2**53 + 1), 2**53 + 1)],
)
def test_a_count_may_be_written_as_a_float_and_loses_no_digit(written, number):
    assert parse_metric_count(written) == number


@pytest.mark.parametrize("written", ["-1", "1e-1", "+Inf", "1e19", str(2**63), "", None, True])
def test_what_is_negative_a_fraction_or_beyond_a_bigint_is_no_count(written):
    with pytest.raises(RecordError, match="is not a valid count"):
        parse_metric_count(written)


@pytest.mark.parametrize(
    ("kind", "counts"),
    [("clussdr", True), ("MQCHT_CLUSSDR", True), ("CLUSRCVR", False), ("8", False), ("", False)],
)
def test_of_channels_only_cluster_senders_count(kind, counts):
    assert (identify_counter(SENT, {**SENDER, "type": kind}) is not None) is counts


@pytest.mark.parametrize(
    "name", ["ibmmq_queue_mqput_mqput1_bytes", "ibmmq_qmgr_mqput_mqput1_count", f"my_{SENT}"]
)
def test_a_metric_of_a_like_name_counts_nothing(name):
    assert identify_counter(name, {**SENDER, "queue": "A"}) is None


def test_labels_may_have_the_names_of_other_exporters_or_leave_the_queue_manager_out():
    found = identify_counter(PUTS, {"queue_manager": "QM1", "queue": "", "queue_name": "A"})
    assert found == Counter("QM1", "QUEUE", "A", "", PUTS)
    assert identify_counter(PUTS, {"queue": "A"}).qmgr is None


def test_a_dash_is_no_queue_manager_at_the_other_end():
    ends = [identify_counter(SENT, {**SENDER, "rqmname": x}).remote_qmgr for x in ("QM2", "-", "")]
    assert ends == ["QM2", "", ""]


def test_each_job_of_a_channel_has_a_counter_of_its_own():
    jobs = [identify_counter(SENT, {**SENDER, "jobname": x}) for x in ("0001", "0002", "0001")]
    assert jobs[0] == jobs[2] != jobs[1]


def test_msgs_of_a_channel_count_from_its_start_whatever_its_job_and_type():
    name = "ibmmq_channel_msgs"
    (found,) = items(f"# TYPE {name} gauge", name + '{channel="C",type="9",jobname="0001"} 4')
    assert found.values["since_last"] is False


def test_a_type_is_of_its_own_metric_and_of_its_total():
    found = items(
        f"# TYPE {PUTS} counter",
        PUTS + '_total{queue="A"} 1',
        SENT + '{channel="C",type="9"} 2',
    )
    assert [(x.values["value"], x.values["since_last"]) for x in found] == [(1, False), (2, True)]


def test_a_label_may_hold_quotes_braces_and_what_looks_like_another():
    labels = r'queue="A",description="not \"B\" } 9, queue=\"C\" \\",qmgr="QM1",'
    (found,) = items(f"{PUTS}{{{labels}}}\t3 ")
    assert [found.values[x] for x in ("qmgr", "object_name", "value")] == ["QM1", "A", 3]


def test_a_moment_of_its_own_goes_before_the_heading_and_is_of_that_sample_alone():
    found = items(PUTS + '{queue="A"} 1 1789376400000', PUTS + '{queue="B"} 1')
    assert [x.values["at"] for x in found] == [EIGHT.replace(hour=9), EIGHT]


@pytest.mark.parametrize("stamp", ["NaN", "Inf", "1e18"])
def test_a_moment_beyond_the_calendar_is_told(stamp):
    (found,) = items(f'{PUTS}{{queue="A"}} 1 {stamp}')
    assert found.reason.startswith(f"{float(stamp):g} is not a valid timestamp")


def test_other_metrics_are_told_once_and_need_not_be_well_formed():
    assert items("go_threads 9", "ibmmq_queue_depth{queue=", "", "# EOF") == [OTHERS]
    assert items("", "# EOF") == []
