"""Parse message counters: Prometheus, OpenTelemetry and DISPLAY CHSTATUS.

Each reading is a row of `counter_readings`. A count needs two readings of one counter, which may be
in different files, or the time at which the counter started. Gauges count since the previous
collection, counters since the exporter's start, and MSGS since CHSTADA and CHSTATI.

Source: Prometheus, "Exposition formats"; OpenTelemetry, `metrics.proto`; IBM MQ, "DISPLAY
CHSTATUS"; ibm-messaging/mq-golang (`mqmetric`) and mq-metric-samples (`mq_otel`).
"""

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from functools import lru_cache
from typing import TYPE_CHECKING, Final

from clwl_spark.mq.read.records import Attributes, DisplayObject, QmgrHint, SessionStart
from clwl_spark.mq.read.scan import scan_events
from clwl_spark.mq.text.parsers import json_object, json_objects
from clwl_spark.mq.traffic.records import (
    MAX_COUNT,
    Document,
    Headings,
    InvalidRecord,
    Item,
    Items,
    LocalTime,
    Moment,
    Record,
    RecordError,
    SkippedRecord,
    parse_count,
    parse_local_time,
    with_errors,
)
from clwl_spark.mq.traffic.scraped_status import STATUS_METRICS, status_records
from clwl_spark.mq.traffic.spans import EPOCH, otlp_attributes, otlp_items, otlp_time

if TYPE_CHECKING:
    from prometheus_client.samples import Sample

READINGS = "counter_readings"


@dataclass(frozen=True, slots=True)
class Counter:
    """The identity of a message counter for a CHANNEL or a QUEUE.

    Attributes:
        qmgr: None = not stated.
        remote_qmgr: the other end of a channel; "" = unknown, or a queue.
        counter: distinguishes the counters of one object.
    """

    qmgr: str | None
    object_type: str
    object_name: str
    remote_qmgr: str
    counter: str

    @property
    def subject(self) -> Document:
        """The columns that name the channel or queue."""
        return {
            "qmgr": self.qmgr,
            "object_type": self.object_type,
            "object_name": self.object_name,
            "remote_qmgr": self.remote_qmgr,
        }


def counter_reading(
    counter: Counter,
    at: Moment,
    value: int,
    began: Moment | None = None,
    *,
    since_last: bool = False,
) -> Record:
    """Build a `counter_readings` row: a queue's or channel's message counter at one time.

    `began` is when the counter was 0, if known. `since_last` means that the value counts only the
    messages since the previous reading.
    """
    reading = {"at": at, "value": value, "began": began, "since_last": since_last}
    return Record(READINGS, {**counter.subject, "counter": counter.counter, **reading})


SIGN: Final = re.compile(r"^(?:# (?:HELP|TYPE) )?ibmmq_\w+", re.MULTILINE)
_CHANNEL: Final = ("channel_messages", "channel_msgs")
_QUEUE: Final = ("queue_mqput_mqput1",)
_NAME: Final = re.compile(rf"ibmmq_({'|'.join([*_CHANNEL, *_QUEUE])})(?:_count)?(?:_total|_ratio)?")
_CUMULATIVE: Final = frozenset({"channel_msgs"})
"""Metrics that pass on what DISPLAY CHSTATUS shows, whatever their type."""
_TYPE: Final = re.compile(r"# TYPE (?P<metric>\w+) (\w+)")
_CLUSTER_SENDER: Final = frozenset({"CLUSSDR", "MQCHT_CLUSSDR", "9"})
_NONE: Final = frozenset({"", "-"})
_SECONDS: Final = 10**11
"""Smaller timestamps are seconds since 1970, as in OpenMetrics. Larger ones are milliseconds."""
_MAX_SAMPLE_TEXT: Final = 60

OTHERS: Final = SkippedRecord(
    "metric other than channel status, cluster-sender messages or queue puts"
)


def metric_items(text: str) -> Items:
    """Yield the line and the row or error of each counter and status in Prometheus text.

    A sample looks like `ibmmq_channel_messages{channel="TO.QM2",type="CLUSSDR"} 42`. Metrics with
    other names are reported once, as skipped.
    """
    headings = Headings(text)
    # Metric name -> whether its TYPE line declares a counter, as opposed to a gauge.
    is_counter_by_name: dict[str, bool] = {}
    has_other_metrics = False
    for line, sample in enumerate(text.split("\n"), 1):
        type_line = _TYPE.match(sample)
        if type_line:
            metric, metric_type = type_line.groups()
            # The samples of a counter may have the suffix _total, which its TYPE line can omit.
            is_counter_by_name |= dict.fromkeys(
                (metric, f"{metric}_total"), metric_type == "counter"
            )
        if not sample.strip() or sample.startswith("#"):
            continue
        before_labels, _, _ = sample.partition("{")
        name = next(iter(before_labels.split(maxsplit=1)), "")
        if not (name in STATUS_METRICS or _NAME.fullmatch(name)):
            has_other_metrics = True
            continue
        is_counter = is_counter_by_name.get(name, False)
        for item in _parse_sample(sample, headings.before(line), is_counter=is_counter):
            yield line, item
    if has_other_metrics:
        yield 1, OTHERS


def metric_preamble(text: str) -> str:
    """Return the last timestamp comment and the TYPE lines in the start of a Prometheus file.

    `text` is the part that was read before. Reading can resume after it, but the later samples
    still need these lines for their time, and to tell counters from gauges.
    """
    types = {
        line["metric"]: line[0] for line in _TYPE.finditer(text) if _NAME.fullmatch(line["metric"])
    }
    time = Headings(text).before(text.count("\n") + 1)
    when = time.when if isinstance(time, LocalTime) else time
    heading = [f"# {when.isoformat()}"] if when else []
    return "".join(f"{line}\n" for line in (*heading, *types.values()))


def _parse_sample(line: str, heading: Moment | None, *, is_counter: bool) -> Sequence[Item]:
    """Convert a Prometheus sample to rows, or say why it is skipped or invalid.

    `heading` is the time in the comment above the sample. It is used if the sample has no timestamp
    of its own.

    `is_counter` means that the metric's TYPE line declares a counter, and not a gauge.
    """
    try:
        name, labels, value, at = _split_sample(line)
    except ValueError:
        why = "the line is not a valid Prometheus sample: expected NAME{LABELS} VALUE [TIMESTAMP]"
        return [InvalidRecord(line.partition("{")[0][:_MAX_SAMPLE_TEXT], why)]
    try:
        counter = identify_counter(name, labels)
        if counter is None and name not in STATUS_METRICS:
            # The metric is for a channel that is not a CLUSSDR.
            return [OTHERS]
        time = heading if at is None else _unix_time(at)
        if time is None:
            why = (
                "the sample has no timestamp: add a line such as '# 2026-09-14T08:00:00Z' above it"
            )
            return [InvalidRecord(f"{name} of {counter.object_name}" if counter else name, why)]
        if counter is None:
            return status_records(labels, parse_metric_count(value), time) or [OTHERS]
        return [metric_reading(counter, time, parse_metric_count(value), is_counter=is_counter)]
    except RecordError as error:
        return [InvalidRecord(name, str(error))]


def _split_sample(line: str) -> tuple[str, Mapping[str, str], float, float | None]:
    """Return a sample's name, labels, value and timestamp. Raise `ValueError` if it is invalid."""
    # Each scrape repeats the same labels, which take most of the time, so they are parsed apart.
    series, brace, numbers = line.rpartition("}")
    named = _read_sample(f"{series}}} 0" if brace else line)
    measured = _read_sample(f"sample {numbers}") if brace else named
    # The library has divided the timestamp by 1,000.
    at = None if measured.timestamp is None else float(measured.timestamp) * 1_000
    return named.name, named.labels, measured.value, at


@lru_cache(maxsize=1 << 14)
def _read_sample(line: str) -> "Sample":
    # The import takes longer than most commands' own work.
    from prometheus_client.parser import text_string_to_metric_families  # noqa: PLC0415

    (family,) = text_string_to_metric_families(line)
    return family.samples[0]


def identify_counter(name: str, labels: Mapping[str, str]) -> Counter | None:
    """Return the CLUSSDR or queue whose messages a metric counts; None for other metrics.

    `name` has underscores. Raise `RecordError` if a required label is missing.
    """
    match = _NAME.fullmatch(name)
    if match is None:
        return None
    qmgr = labels.get("qmgr") or labels.get("queue_manager")
    # The pattern's group is the name without its prefix and suffixes, such as channel_msgs.
    if match[1] in _CHANNEL:
        if labels.get("type", "").upper() not in _CLUSTER_SENDER:
            return None
        remote = labels.get("rqmname", "")
        # The job name distinguishes the instances of a channel, each of which has its own counter.
        job = labels.get("jobname", "")
        channel = _required_label(labels, "channel")
        # Exporters write "-" or nothing if the remote queue manager is unknown.
        remote_qmgr = "" if remote in _NONE else remote
        return Counter(qmgr, "CHANNEL", channel, remote_qmgr, f"{name} {job}".strip())
    queue = _required_label(labels, "queue", "queue_name")
    return Counter(qmgr, "QUEUE", queue, "", name)


def metric_reading(counter: Counter, at: Moment, value: int, *, is_counter: bool) -> Record:
    """Build the `counter_readings` row for one sample from Prometheus or OpenTelemetry.

    A counter holds a running total. A gauge holds the messages since the previous sample, unless it
    passes on MSGS from DISPLAY CHSTATUS, which is a running total too.
    """
    match = _NAME.match(counter.counter)
    since_last = not is_counter and (match is None or match[1] not in _CUMULATIVE)
    return counter_reading(counter, at, value, since_last=since_last)


def parse_metric_count(value: object) -> int:
    """Parse a count such as `147655` or `1.47655e+05`. Raise `RecordError` if it is invalid."""
    try:
        number = float(str(value))
        if number >= 0 and number.is_integer() and number <= MAX_COUNT:
            # Plain digits are parsed again as an integer, because a float rounds large numbers.
            return int(str(value)) if str(value).isdecimal() else int(number)
    except (ValueError, OverflowError):
        pass
    raise RecordError(
        f"'{value}' is not a valid count or status: the metric must be a whole number, 0 or more"
    )


def _required_label(labels: Mapping[str, str], *names: str) -> str:
    for name in names:
        if labels.get(name):
            return labels[name]
    raise RecordError(f"the metric sample has no {names[0]} label, which is required")


def _unix_time(number: float) -> datetime:
    """Convert a Prometheus sample's timestamp, in seconds or milliseconds since 1970."""
    try:
        return EPOCH + timedelta(
            milliseconds=round(number * 1_000 if number < _SECONDS else number)
        )
    except (ValueError, OverflowError) as error:
        raise RecordError(
            f"{number:g} is not a valid timestamp: expected Unix time in seconds or milliseconds"
        ) from error


CHSTATUS_SIGN: Final = re.compile(r"^[^\S\n]*(?:AMQ8417[A-Z]?:|CHSTATUS\()", re.MULTILINE)
_COUNTER: Final = "CHSTATUS MSGS"


def status_items(text: str) -> Items:
    """Yield each CLUSSDR's MSGS counter in DISPLAY CHSTATUS, dated by the timestamp above it."""
    headings = Headings(text)
    qmgr: str | None = None
    for event in scan_events(text):
        if isinstance(event, SessionStart | QmgrHint):
            qmgr = event.qmgr
        elif isinstance(event, DisplayObject) and event.kind == "status":
            at = headings.before(event.line)
            yield event.line, _parse_channel_status(event.attributes, qmgr, at)


def _parse_channel_status(status: Attributes, qmgr: str | None, at: Moment | None) -> Item:
    """Convert a CLUSSDR's displayed MSGS to a counter row, or say why it is skipped or invalid.

    `qmgr` is the queue manager that displayed the status, and `at` is the time in the comment above
    it. Each is None if the file does not show it.
    """
    channel = status.get("CHANNEL") or status.get("CHSTATUS", "")
    if status.get("CHLTYPE") != "CLUSSDR":
        return SkippedRecord("CHSTATUS for a channel that is not a CLUSSDR")
    if "MSGS" not in status:
        return SkippedRecord("CHSTATUS without MSGS")
    if at is None:
        why = (
            "the channel status has no timestamp: add a line such as '* 2026-09-14T08:00:00Z' "
            "above it"
        )
        return InvalidRecord(f"CHSTATUS({channel})", why)
    counter = Counter(qmgr, "CHANNEL", channel, status.get("RQMNAME", ""), _COUNTER)
    try:
        messages = parse_count(status["MSGS"])
        date, time = status.get("CHSTADA"), status.get("CHSTATI")
        began = parse_local_time(date, time) if date and time else None
        return counter_reading(counter, at, messages, began)
    except RecordError as error:
        return InvalidRecord(f"CHSTATUS({channel})", str(error))


_DELTA: Final = frozenset({1, "1", "AGGREGATION_TEMPORALITY_DELTA"})


def is_otlp_metrics(document: Document) -> bool:
    return isinstance(document.get("resourceMetrics"), list)


def metric_records(document: Document) -> Iterator[Record | RecordError]:
    """Yield the rows or the error of each OpenTelemetry data point of messages or status."""
    for resource, metric in otlp_items(document, "Metrics"):
        name = str(metric.get("name", "")).replace(".", "_")
        for form in ("sum", "gauge"):
            data = json_object(metric.get(form))
            temporality = data.get("aggregationTemporality")
            for point in json_objects(data.get("dataPoints")):
                yield from with_errors(_point_records(name, resource, point, form, temporality))


def _point_records(
    name: str, resource: Document, point: Document, form: str, temporality: object
) -> Iterator[Record]:
    """Convert an OpenTelemetry data point, which also has the attributes of its `resource`.

    `form` is "sum" or "gauge". A sum with delta temporality already counts the messages of an
    interval, so it becomes a row of `observed_counts`. Any other count is a counter reading.
    """
    labels = {key: str(label) for key, label in (resource | otlp_attributes(point)).items()}
    if name in STATUS_METRICS:
        at = _point_time(point, "timeUnixNano").replace(microsecond=0)
        yield from status_records(labels, _point_value(point), at)
    elif counter := identify_counter(name, labels):
        value = _point_value(point)
        at = _point_time(point, "timeUnixNano")
        if form == "gauge" or not isinstance(temporality, int | str) or temporality not in _DELTA:
            yield metric_reading(counter, at, value, is_counter=form == "sum")
        else:
            interval = {"from_time": _point_time(point, "startTimeUnixNano"), "to_time": at}
            yield Record("observed_counts", {**counter.subject, **interval, "messages": value})


def _point_value(point: Document) -> int:
    return parse_metric_count(point.get("asInt", point.get("asDouble")))


def _point_time(point: Document, field: str) -> datetime:
    return otlp_time(point, field, f"the OpenTelemetry data point has no valid {field} timestamp")
