"""Batches of the OpenTelemetry Collector: each span and data point stands for itself."""

import json
from datetime import UTC, datetime

import pyarrow as pa
import pytest

from clwl_spark.lakehouse.load.tabular.json_tables import spans_to_otlp
from clwl_spark.mq.traffic.counters import metric_records
from clwl_spark.mq.traffic.records import RecordError
from clwl_spark.mq.traffic.spans import otlp_attributes, span_records

TYPES = {str: "stringValue", int: "intValue", bool: "boolValue"}
REASON = "ibmmq.application.reason_code"
SECOND = datetime(1970, 1, 1, 0, 0, 1, tzinfo=UTC)


def told(values):
    return {"attributes": [{"key": x, "value": {TYPES[type(y)]: y}} for x, y in values.items()]}


def span(more, nanos="1000000999"):
    values = {"operation.name": "MQPUT1", "destination.name": "ORDERS  ", **more}
    return {"startTimeUnixNano": nanos, **told({f"messaging.{x}": y for x, y in values.items()})}


def resource(qmgr, *spans):
    return {"resource": told({"service.name": qmgr}), "scopeSpans": [{"spans": list(spans)}]}


def of_spans(*spans):
    return list(span_records({"resourceSpans": [resource("QM1", *spans)]}))


def test_attributes_are_those_with_one_value_and_whole_numbers_may_be_texts():
    pairs = [
        {"key": "size", "value": {"intValue": "9007199254740993"}},
        {"key": "name", "value": {"stringValue": "7"}},
        {"key": "odd", "value": {"intValue": "many"}},
        {"key": "none", "value": {}},
        {"key": "two", "value": {"intValue": 1, "stringValue": "1"}},
        "no pair",
    ]
    assert otlp_attributes({"attributes": pairs}) == {"size": 2**53 + 1, "name": "7", "odd": "many"}
    assert otlp_attributes(None) == otlp_attributes({"attributes": 7}) == {}


def test_a_span_that_tells_little_is_a_put_of_which_the_rest_is_null():
    message, route = of_spans(span({"message.body.size": "long"}))
    put = {"qmgr": "QM1", "object_type": "QUEUE", "object_name": "ORDERS", "put_time": SECOND}
    put |= {"object_qmgr": "", "bind": "NOT_FIXED"}  # The span is of an MQPUT1.
    assert {x: y for x, y in message.values.items() if y is not None} == put
    assert [route.values[x] for x in ("reason", "dest_qmgr", "xmitq")] == [0, None, None]


def test_a_publication_is_to_a_topic_and_false_and_zero_are_values():
    more = {"destination.type": "topic", "ibmmq.message.persistent": False, "message.body.size": 0}
    found = of_spans(span(more))[0].values
    assert (found["object_type"], found["persistent"], found["msg_length"]) == ("TOPIC", False, 0)


@pytest.mark.parametrize(
    ("code", "reason"), [("MQRC_NONE", 0), (0, 0), ("MQRC_PUT_INHIBITED", 2051), (2999, 2999)]
)
def test_only_a_put_without_a_reason_is_a_message(code, reason):
    *messages, route = of_spans(span({REASON: code}))
    assert [x.table for x in messages] == ([] if reason else ["messages"])
    assert (route.table, route.values["reason"]) == ("observed_routes", reason)


@pytest.mark.parametrize(
    ("bad", "why"),
    [
        (span({"destination.name": " "}), "missing service.name or messaging.destination.name"),
        (span({"operation.name": "", "system": "ibmmq"}), "no messaging.operation.name"),
        (span({}, None), "no valid startTimeUnixNano"),
        (span({}, 10**30), "no valid startTimeUnixNano"),
        (span({"message.id": "ABC"}), "'ABC' is not a valid message ID"),
        (span({REASON: "MQRC_NEW"}), "unknown MQ reason code 'MQRC_NEW'"),
    ],
)
def test_a_span_that_cannot_be_used_gives_no_row_and_costs_no_other(bad, why):
    error, *rest = of_spans(bad, span({}))
    assert isinstance(error, RecordError)
    assert why in str(error)
    assert [x.table for x in rest] == ["messages", "observed_routes"]


def test_a_span_without_an_operation_is_identified_by_its_name():
    nameless = span({"operation.name": "", "system": "ibmmq"})
    assert of_spans(nameless | {"name": "MQPUT1 ORDERS"}) == of_spans(span({}))
    assert of_spans(nameless | {"name": "MQGET ORDERS"}, {"name": "GET /orders"}) == []


def test_a_table_of_spans_supplies_the_name_and_the_trace_id():
    row = {"ServiceName": "QM1", "SpanName": "MQPUT1 Q", "TraceId": b"\xab"}
    row |= {"start_time_unix_nano": 10**18, "attributes": '{"messaging.destination.name": "Q"}'}
    message, _ = span_records(json.loads(spans_to_otlp(pa.Table.from_pylist([row]))))
    assert (message.values["bind"], message.values["recorded_context"]) == ("NOT_FIXED", "ab/")


def test_spans_are_of_the_queue_manager_of_their_own_resource():
    batch = [resource(x, span({REASON: 2085})) for x in ("QM1", "", "QM2")]
    first, nameless, last = span_records({"resourceSpans": batch})
    assert (first.values["qmgr"], last.values["qmgr"]) == ("QM1", "QM2")
    assert isinstance(nameless, RecordError)


def point(labels=None, **more):
    return {"timeUnixNano": "1000000000", **told({"queue": "A", **(labels or {})}), **more}


def of_points(*points, form="sum", temporality=2):
    data = {"dataPoints": list(points), "aggregationTemporality": temporality}
    scope = {"metrics": [{"name": "ibmmq.queue.mqput_mqput1_count", form: data}]}
    batch = [{"resource": told({"qmgr": "QM1"}), "scopeMetrics": [scope]}]
    return list(metric_records({"resourceMetrics": batch}))


def test_a_data_points_labels_go_before_those_of_its_resource():
    found = of_points(point({"qmgr": "QM2"}, asInt="0"), point(asDouble=3.0))
    assert [(x.values["qmgr"], x.values["value"]) for x in found] == [("QM2", 0), ("QM1", 3)]


@pytest.mark.parametrize(
    ("form", "temporality", "table"),
    [
        ("sum", "1", "observed_counts"),
        ("sum", "AGGREGATION_TEMPORALITY_DELTA", "observed_counts"),
        ("sum", "AGGREGATION_TEMPORALITY_CUMULATIVE", "counter_readings"),
        ("sum", [1], "counter_readings"),
        ("gauge", 1, "counter_readings"),
    ],
)
def test_only_a_sum_of_deltas_is_a_count_by_itself(form, temporality, table):
    (found,) = of_points(point(asInt=5, startTimeUnixNano=0), form=form, temporality=temporality)
    assert found.table == table


@pytest.mark.parametrize(
    ("bad", "why"),
    [
        (point(asInt=1), "the OpenTelemetry data point has no valid startTimeUnixNano timestamp"),
        (
            point(asInt=1, timeUnixNano=None),
            "the OpenTelemetry data point has no valid timeUnixNano timestamp",
        ),
        (
            point(),
            "'None' is not a valid count or status: the metric must be a whole number, 0 or more",
        ),
        (point({"queue": ""}, asInt=1), "the metric sample has no queue label, which is required"),
    ],
)
def test_a_data_point_that_cannot_be_used_costs_no_other(bad, why):
    error, good = of_points(bad, point(asInt=5, startTimeUnixNano=0), temporality=1)
    assert str(error) == why
    assert (good.values["to_time"], good.values["messages"]) == (SECOND, 5)
