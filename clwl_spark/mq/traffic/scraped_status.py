"""Parse the channel status in the scrapes of mq_prometheus and mq_otel.

A scrape gives a row of `status_events` for each sending channel that it lists. It shows nothing
about the others, which are either inactive or not monitored.

Source: IBM MQ, "MQCHS_* (Command format Channel Status)" and "MQCHT_* (Channel Types)";
ibm-messaging/mq-golang (`mqmetric`).
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from datetime import UTC, datetime, timedelta
from typing import Any, Final

from clwl_spark.mq.traffic.events import Origin
from clwl_spark.mq.traffic.records import LocalTime, Moment, Record, RecordError
from clwl_spark.mq.vocabulary import DEFAULT_STATUS, status_tier

STATUS_METRICS: Final = frozenset({"ibmmq_channel_status", "ibmmq_channel_status_ratio"})
"""mq_otel's gauges have the unit 1, for which the OpenTelemetry Collector adds `_ratio`."""
_ONE_SCRAPE: Final = timedelta(seconds=2)
"""OpenTelemetry stamps the samples of one collection one by one, within this time."""

_STATUSES: Final = {
    0: "INACTIVE", 1: "BINDING", 2: "STARTING", 3: "RUNNING", 4: "STOPPING", 5: "RETRYING",
    6: "STOPPED", 7: "REQUESTING", 8: "PAUSED", 9: "INACTIVE", 13: "INITIALIZING", 14: "SWITCHING",
}  # fmt: skip
"""9 is DISCONNECTED, which only AMQP and MQTT channels have."""
_SENDING_TYPES: Final = {
    "SENDER": "SDR", "SDR": "SDR", "1": "SDR",
    "SERVER": "SVR", "SVR": "SVR", "2": "SVR",
    "CLUSSDR": "CLUSSDR", "9": "CLUSSDR",
}  # fmt: skip

_LineRow = tuple[int, dict[str, Any]]


def status_records(labels: Mapping[str, str], value: int, at: Moment) -> list[Record]:
    """Return the row of `status_events` for a sample of a channel's status, if it is a sender."""
    if not (labels.get("channel") and labels.get("type")):
        raise RecordError("the metric sample needs the labels channel and type")
    chltype = _SENDING_TYPES.get(labels["type"].upper().removeprefix("MQCHT_"))
    if chltype is None:
        return []
    if value not in _STATUSES:
        raise RecordError(f"{value} is not a valid channel status, such as 3 for MQCHS_RUNNING")
    # A local time can be a day ahead of UTC, and its zone is not known yet.
    day = (at.when if isinstance(at, LocalTime) else at).date()
    if day > datetime.now(UTC).date() + timedelta(days=1):
        raise RecordError(f"the scrape's date {day} is in the future. Check the exporter's clock")
    sender = {
        "qmgr": labels.get("qmgr") or labels.get("queue_manager"),
        "at": at,
        "channel": labels["channel"],
        "chltype": chltype,
        "remote_qmgr": labels.get("rqmname", "").strip("-") or None,
        "status": _STATUSES[value],
        "origin": Origin.SCRAPE.value,
    }
    return [Record("status_events", sender)]


def without_repeated_scrapes(events: Iterable[_LineRow]) -> Iterator[_LineRow]:
    """Keep all real events, but only some of each channel's scrapes.

    A scrape is kept if it shows a change, is the first of its hour, or is the last. The hourly ones
    show that the scrapes have not stopped, and let files be loaded in any order.
    """
    samples_by_qmgr = defaultdict(list)
    for line, row in events:
        if row["origin"] == Origin.SCRAPE:
            samples_by_qmgr[row["qmgr"]].append((line, row))
        else:
            yield line, row
    for samples in samples_by_qmgr.values():
        for scrapes in _scrapes_by_channel(samples):
            previous = None
            for line, row in scrapes:
                current = (row["at"].date(), row["at"].hour, row["status"])
                if current != previous or row is scrapes[-1][1]:
                    yield line, row
                previous = current


def _scrapes_by_channel(samples: Sequence[_LineRow]) -> Iterator[list[_LineRow]]:
    """Give the samples of each of a queue manager's scrapes one time, and each channel one row.

    A channel can have several instances. Messages may wait for any of them, so the worst counts.
    """
    instances: dict[str, dict[datetime, list[_LineRow]]] = defaultdict(lambda: defaultdict(list))
    in_order = sorted(samples, key=lambda sample: sample[1]["at"])
    scraped_at = in_order[0][1]["at"]
    for line, row in in_order:
        if row["at"] - scraped_at >= _ONE_SCRAPE:
            scraped_at = row["at"]
        instances[row["channel"]][scraped_at].append((line, row | {"at": scraped_at}))
    for by_time in instances.values():
        yield [max(scrape, key=_badness) for scrape in by_time.values()]


def _badness(sample: _LineRow) -> tuple[int, bool, str]:
    status = sample[1]["status"]
    return status_tier(status), status != DEFAULT_STATUS, status
