"""Figures in the forms of Prometheus and OpenTelemetry, read back as these read them."""

from dataclasses import replace
from datetime import UTC, datetime

import pytest
from prometheus_client.parser import text_string_to_metric_families

from clwl_spark.tools.metrics.metrics import (
    LakeMetric,
    LakeMetrics,
    Sample,
    otlp_request,
    prometheus_registry,
    prometheus_text,
)

AT = datetime(2026, 1, 1, 0, 0, 0, 999_999, tzinfo=UTC)
SINCE = datetime(1970, 1, 1, 0, 0, 1, tzinfo=UTC)
COUNTER = LakeMetric("clwl_puts", "Puts.", "", grows=True, samples=(Sample(3, {}),))
GAUGE = LakeMetric("clwl_age_seconds", "Age.", "seconds", grows=False, samples=(Sample(0.5, {}),))
BOTH = LakeMetrics(AT, SINCE, (COUNTER, GAUGE))


def read_back(*figures):
    families = text_string_to_metric_families(prometheus_text(LakeMetrics(AT, None, figures)))
    return [(x.type, y.name, y.labels, y.value) for x in families for y in x.samples]


def metrics_of(found):
    return otlp_request(found, "lake")["resourceMetrics"][0]["scopeMetrics"][0]["metrics"]


def test_only_what_grows_is_a_counter_and_nothing_is_told_of_this_process():
    assert read_back(COUNTER, GAUGE) == [
        ("counter", "clwl_puts_total", {}, 3),
        ("gauge", "clwl_age_seconds", {}, 0.5),
    ]
    assert read_back() == []


def test_labels_come_back_whatever_their_order_and_their_characters():
    labels = [{"a": 'say "no"\\', "b": "two\nlines"}, {"b": "grüße} 7", "a": ""}]
    figure = replace(GAUGE, samples=tuple(Sample(1, x) for x in labels))
    assert [x[2] for x in read_back(figure)] == labels


def test_a_lake_is_read_for_each_scrape_and_not_before():
    waiting = [LakeMetrics(AT, None, (replace(GAUGE, samples=(Sample(n, {}),)),)) for n in (2, 1)]
    registry = prometheus_registry(waiting.pop)
    assert [registry.get_sample_value(GAUGE.name) for _ in range(2)] == [1, 2]


def test_a_sum_is_cumulative_from_the_first_run_on_and_a_gauge_has_no_start():
    counter, gauge = metrics_of(BOTH)
    now = {"timeUnixNano": "1767225600999999000", "attributes": []}
    assert counter["sum"] == {
        "aggregationTemporality": 2,
        "isMonotonic": True,
        "dataPoints": [{**now, "asDouble": 3, "startTimeUnixNano": "1000000000"}],
    }
    assert gauge["gauge"] == {"dataPoints": [{**now, "asDouble": 0.5}]}


def test_before_the_first_run_a_sum_has_no_start():
    counter, _ = metrics_of(replace(BOTH, since=None))
    assert "startTimeUnixNano" not in counter["sum"]["dataPoints"][0]


@pytest.mark.parametrize(("unit", "code"), [("seconds", "s"), ("bytes", "By"), ("", "")])
def test_units_are_those_of_ucum(unit, code):
    (found,) = metrics_of(LakeMetrics(AT, None, (replace(GAUGE, unit=unit),)))
    assert found["unit"] == code
