"""Parse message counters: Prometheus, OpenTelemetry and DISPLAY CHSTATUS."""

import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Any, Final

from clwl_spark.mq.read.records import Attributes, DisplayObject, Hint, SessionStart
from clwl_spark.mq.read.scan import scan
from clwl_spark.mq.traffic.records import (
    MOST,
    Document,
    Headings,
    Item,
    Items,
    LocalMoment,
    Moment,
    NeedlessRecord,
    Record,
    RecordRefusedError,
    UnusablePiece,
    count,
    json_objects,
    local_moment,
)
from clwl_spark.mq.traffic.spans import EPOCH, attributes, otlp_time

# MERGED counters:
# What counters showed at a moment: rows of `counter_readings`, from which counts are made.
#
# A count needs two readings of the same counter, which may be in different files, or the moment
# when
# the counter began.


READINGS = "counter_readings"


@dataclass(frozen=True, slots=True)
class Counter:
    """What a counter counts.

    Attributes:
        qmgr: queue manager; None = the text does not tell.
        object_type: CHANNEL or QUEUE.
        object_name: its name.
        remote_qmgr: of a channel the other end; "" = not known, or a queue.
        counter: tells counters of one object apart.
    """

    qmgr: str | None
    object_type: str
    object_name: str
    remote_qmgr: str
    counter: str


def reading(
    counter: Counter,
    at: Moment,
    value: int,
    began: Moment | None = None,
    *,
    since_last: bool = False,
) -> Record:
    """A row of `counter_readings`.

    Args:
        counter: the counter.
        at: when it was read.
        value: what it showed, messages.
        began: when it was 0; None = not known.
        since_last: whether it counts from the reading before, not from its beginning.
    """
    return Record(
        READINGS,
        {
            "qmgr": counter.qmgr,
            "object_type": counter.object_type,
            "object_name": counter.object_name,
            "remote_qmgr": counter.remote_qmgr,
            "counter": counter.counter,
            "at": at,
            "value": value,
            "began": began,
            "since_last": since_last,
        },
    )


# MERGED metrics:
# Metrics of mq_prometheus and its kin, as text exposition.
#
# Source: Prometheus, "Exposition formats"; ibm-messaging/mq-golang, `mqmetric`: gauges of messages
# count since the collection before, counters since the exporter's start.


SIGN: Final = re.compile(r"^(?:# (?:HELP|TYPE) )?ibmmq_\w+", re.MULTILINE)
_CHANNEL: Final = ("channel_messages", "channel_msgs")
_QUEUE: Final = ("queue_mqput_mqput1",)
_NAME: Final = re.compile(rf"ibmmq_({'|'.join([*_CHANNEL, *_QUEUE])})(?:_count)?(?:_total)?")
_CUMULATIVE: Final = frozenset({"channel_msgs"})
"""Metrics that pass on what DISPLAY CHSTATUS shows, whatever their type."""
_SAMPLE: Final = re.compile(r"(\w+)(?:\{(.*)\})?\s+(\S+)(?:\s+(\S+))?")
_LABEL: Final = re.compile(r'(\w+)="((?:[^"\\]|\\.)*)"')
_TYPE: Final = re.compile(r"# TYPE (\w+) (\w+)")
_CLUSTER_SENDER: Final = frozenset({"CLUSSDR", "MQCHT_CLUSSDR", "9"})
_NONE: Final = frozenset({"", "-"})
_SECONDS: Final = 10**11
"""Timestamps below are seconds since 1970, as OpenMetrics has them, else milliseconds."""
_SHOWN: Final = 60

OTHERS: Final = NeedlessRecord("metric other than cluster-sender messages or queue puts")


def metric_items(text: str) -> Items:
    """A reading of each counter of messages, at its own moment or that of the heading above."""
    headings = Headings(text)
    counters: dict[str, bool] = {}
    others = False
    for line, words in enumerate(text.split("\n"), 1):
        if kind := _TYPE.match(words):
            counters |= dict.fromkeys((kind[1], f"{kind[1]}_total"), kind[2] == "counter")
        if not words.strip() or words.startswith("#"):
            continue
        name = " ".join(words.partition("{")[0].split(maxsplit=1)[:1])
        if not _NAME.fullmatch(name):
            others = True
            continue
        yield line, _item(words, headings.before(line), is_counter=counters.get(name, False))
    if others:
        yield 1, OTHERS


def in_force(text: str) -> str:
    """The lines of a text that samples behind it need: the last moment, and each last type."""
    types = {x[1]: x[0] for x in _TYPE.finditer(text) if _NAME.fullmatch(x[1])}
    moment = Headings(text).before(text.count("\n") + 1)
    when = moment.when if isinstance(moment, LocalMoment) else moment
    heading = [f"# {when.isoformat()}"] if when else []
    return "".join(f"{x}\n" for x in (*heading, *types.values()))


def _item(words: str, heading: Moment | None, *, is_counter: bool) -> Item:
    """What a sample gives."""
    sample = _SAMPLE.fullmatch(words.strip())
    if sample is None:
        return UnusablePiece(
            words.partition("{")[0][:_SHOWN],
            "the line is not a valid Prometheus sample: expected NAME{LABELS} VALUE",
        )
    name, labels, value, at = sample.groups()
    try:
        counter = counter_of(name, dict(_LABEL.findall(labels or "")))
        if counter is None:
            return OTHERS
        moment = _moment(at) if at else heading
        if moment is None:
            why = (
                "the sample has no timestamp: add a line such as '# 2026-09-14T08:00:00Z' above it"
            )
            return UnusablePiece(f"{name} of {counter.object_name}", why)
        return reading_of(counter, moment, whole(value), is_counter=is_counter)
    except RecordRefusedError as error:
        return UnusablePiece(name, str(error))


def counter_of(name: str, labels: Mapping[str, str]) -> Counter | None:
    """What a metric counts; None = no messages of a cluster sender, and no puts.

    Args:
        name: the metric's, with underscores.
        labels: of the sample.

    Raises:
        RecordRefusedError: a label is not there.
    """
    match = _NAME.fullmatch(name)
    if match is None:
        return None
    qmgr = labels.get("qmgr") or labels.get("queue_manager")
    if match[1] in _CHANNEL:
        if labels.get("type", "").upper() not in _CLUSTER_SENDER:
            return None
        remote, job = labels.get("rqmname", ""), labels.get("jobname", "")
        channel = _required_label(labels, "channel")
        other = "" if remote in _NONE else remote
        return Counter(qmgr, "CHANNEL", channel, other, f"{name} {job}".strip())
    queue = _required_label(labels, "queue", "queue_name")
    return Counter(qmgr, "QUEUE", queue, "", name)


def reading_of(counter: Counter, at: Moment, value: int, *, is_counter: bool) -> Record:
    """A reading of a metric; a gauge counts since the one before."""
    match = _NAME.match(counter.counter)
    since_last = not is_counter and (match is None or match[1] not in _CUMULATIVE)
    return reading(counter, at, value, since_last=since_last)


def whole(value: object) -> int:
    """A count as metrics write it: `147655`, `1.47655e+05`.

    Raises:
        RecordRefusedError: it is none.
    """
    try:
        number = float(str(value))
        if number >= 0 and number.is_integer() and number <= MOST:
            return int(str(value)) if str(value).isdecimal() else int(number)
    except (ValueError, OverflowError):
        pass
    raise RecordRefusedError(
        f"{value!r} is not a valid count of messages: the metric must be a whole number, 0 or more"
    )


def _required_label(labels: Mapping[str, str], *names: str) -> str:
    label = next((labels[x] for x in names if labels.get(x)), "")
    if not label:
        raise RecordRefusedError(f"the metric sample has no {names[0]} label, which is required")
    return label


def _moment(words: str) -> datetime:
    try:
        number = float(words)
        return EPOCH + timedelta(seconds=number if number < _SECONDS else number / 1_000)
    except (ValueError, OverflowError) as error:
        raise RecordRefusedError(
            f"{words!r} is not a valid timestamp: expected Unix time in seconds or milliseconds"
        ) from error


# MERGED statuses:
# DISPLAY CHSTATUS: how many messages a cluster sender had sent at a moment.
#
# Source: IBM MQ documentation, "DISPLAY CHSTATUS": MSGS counts from CHSTADA and CHSTATI on.


SIGN__from_statuses: Final = re.compile(r"^[^\S\n]*(?:AMQ8417[A-Z]?:|CHSTATUS\()", re.MULTILINE)
_COUNTER: Final = "CHSTATUS MSGS"


def status_items(text: str) -> Items:
    """A reading of each cluster sender that is displayed, at the moment of the heading above."""
    headings = Headings(text)
    qmgr: str | None = None
    for event in scan(text):
        if isinstance(event, SessionStart | Hint):
            qmgr = event.qmgr
        elif isinstance(event, DisplayObject) and event.kind == "status":
            yield (
                event.line,
                _item__from_statuses(event.attributes, qmgr, headings.before(event.line)),
            )


def _item__from_statuses(shown: Attributes, qmgr: str | None, at: Moment | None) -> Item:
    channel = shown.get("CHANNEL") or shown.get("CHSTATUS", "")
    if shown.get("CHLTYPE") != "CLUSSDR":
        return NeedlessRecord("CHSTATUS for a channel that is not a CLUSSDR")
    if "MSGS" not in shown:
        return NeedlessRecord("CHSTATUS without MSGS")
    if at is None:
        why = (
            "the channel status has no timestamp: add a line such as '* 2026-09-14T08:00:00Z' "
            "above it"
        )
        return UnusablePiece(f"CHSTATUS({channel})", why)
    counter = Counter(qmgr, "CHANNEL", channel, shown.get("RQMNAME", ""), _COUNTER)
    try:
        return reading(counter, at, count(shown["MSGS"]), _began(shown))
    except RecordRefusedError as error:
        return UnusablePiece(f"CHSTATUS({channel})", str(error))


def _began(shown: Attributes) -> Moment | None:
    """When the channel started; None = it is not displayed."""
    if not shown.get("CHSTADA") or not shown.get("CHSTATI"):
        return None
    return local_moment(shown["CHSTADA"], shown["CHSTATI"])


# MERGED otlp_metrics:
# OTLP/JSON of the OpenTelemetry Collector: counters of messages among the metrics of IBM MQ.
#
# Source: OpenTelemetry protocol, `metrics.proto`; ibm-messaging/mq-metric-samples, `mq_otel`.


_DELTA: Final = frozenset({1, "1", "AGGREGATION_TEMPORALITY_DELTA"})


def is_of_metrics(document: Document) -> bool:
    """Whether a document is a batch of metrics."""
    return isinstance(document.get("resourceMetrics"), list)


def metric_records(document: Document) -> Iterator[Record | RecordRefusedError]:
    """The rows of a document's counters of messages; errors where one is unusable."""
    for resource in json_objects(document["resourceMetrics"]):
        shared = attributes(resource.get("resource", {}))
        for scope in json_objects(resource.get("scopeMetrics", [])):
            for metric in json_objects(scope.get("metrics", [])):
                yield from _points(metric, shared)


def _points(metric: Document, shared: dict[str, Any]) -> Iterator[Record | RecordRefusedError]:
    name = str(metric.get("name", "")).replace(".", "_")
    for form in ("sum", "gauge"):
        data = metric.get(form)
        if not isinstance(data, dict):
            continue
        for point in json_objects(data.get("dataPoints", [])):
            labels = {key: str(x) for key, x in {**shared, **attributes(point)}.items()}
            try:
                counter = counter_of(name, labels)
                if counter is not None:
                    yield _point(counter, point, form, data.get("aggregationTemporality"))
            except RecordRefusedError as error:
                yield error


def _point(counter: Counter, point: Document, form: str, temporality: object) -> Record:
    value = whole(point["asInt"] if "asInt" in point else point.get("asDouble"))
    at = _point_time(point, "timeUnixNano")
    if form == "gauge" or not isinstance(temporality, int | str) or temporality not in _DELTA:
        return reading_of(counter, at, value, is_counter=form == "sum")
    return Record(
        "observed_counts",
        {
            "qmgr": counter.qmgr,
            "object_type": counter.object_type,
            "object_name": counter.object_name,
            "remote_qmgr": counter.remote_qmgr,
            "from_time": _point_time(point, "startTimeUnixNano"),
            "to_time": at,
            "messages": value,
        },
    )


def _point_time(point: Document, field: str) -> datetime:
    return otlp_time(point, field, f"the OpenTelemetry data point has no valid {field} timestamp")
