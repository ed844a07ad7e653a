"""Parse the channel status in the scrapes of mq_prometheus and mq_otel.

A scrape gives a row of `status_events` for each sending channel, and one with a blank channel that
records the scrape itself. An inactive channel has no sample, so only that row can end its outage.

Source: IBM MQ, "MQCHS_* (Command format Channel Status)", "MQCHT_* (Channel Types)" and
"MQQMSTA_* (Command format Queue Manager Status)"; ibm-messaging/mq-golang (`mqmetric`).
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping
from datetime import datetime
from typing import Any, Final

from clwl_spark.mq.traffic.events import Origin
from clwl_spark.mq.traffic.records import Moment, Record, RecordError

_CHANNEL_STATUS: Final = "ibmmq_channel_status"
_QMGR_STATUS: Final = "ibmmq_qmgr_status"
STATUS_METRICS: Final = frozenset({_CHANNEL_STATUS, _QMGR_STATUS})

_QMGR_RUNNING: Final = 2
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


def status_records(name: str, labels: Mapping[str, str], value: int, at: Moment) -> list[Record]:
    """Return the rows of `status_events` for one sample of `STATUS_METRICS`."""
    scrape = {
        "qmgr": labels.get("qmgr") or labels.get("queue_manager"),
        "at": at,
        "channel": "",
        "status": "RUNNING",
        "origin": Origin.SCRAPE.value,
    }
    if name == _QMGR_STATUS:
        # An exporter that has lost its connection keeps answering, but without any channel.
        return [Record("status_events", scrape)] if value == _QMGR_RUNNING else []
    if not (labels.get("channel") and labels.get("type")):
        raise RecordError("the metric sample needs the labels channel and type")
    chltype = _SENDING_TYPES.get(labels["type"].upper().removeprefix("MQCHT_"))
    if chltype is None:
        return [Record("status_events", scrape)]
    if value not in _STATUSES:
        raise RecordError(f"{value} is not a valid channel status, such as 3 for MQCHS_RUNNING")
    sender = {
        "channel": labels["channel"],
        "chltype": chltype,
        "remote_qmgr": labels.get("rqmname", "").strip("-") or None,
        "status": _STATUSES[value],
    }
    return [Record("status_events", scrape), Record("status_events", scrape | sender)]


def without_repeated_scrapes(events: Iterable[_LineRow]) -> Iterator[_LineRow]:
    """Keep all real events, but only some of each queue manager's scrapes.

    A scrape is kept if it shows a change, is the first of its hour, or is the last. The hourly ones
    show that the scrapes have not stopped, and let files be loaded in any order.
    """
    scrapes: dict[str, dict[datetime, dict[str, _LineRow]]] = defaultdict(lambda: defaultdict(dict))
    for line, row in events:
        if row["origin"] == Origin.SCRAPE:
            scrapes[row["qmgr"]][row["at"]].setdefault(row["channel"], (line, row))
        else:
            yield line, row
    for by_time in scrapes.values():
        previous = None
        last = max(by_time)
        for time, scrape in sorted(by_time.items()):
            statuses = {channel: row["status"] for channel, (_, row) in scrape.items()}
            current = (time.date(), time.hour, statuses)
            if current != previous or time == last:
                yield from scrape.values()
            previous = current
