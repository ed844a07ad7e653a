"""A day of `outage_estate` whose traces contradict the capture in every way."""

from support.estates.outage_estate import Capture
from support.reference.records import traced_put, write_trace

# Half of the messages for SPLIT fail, because the alias on WEST has no target.
MORE = {
    "GATE": "DEFINE QLOCAL(OWN)",
    "EAST": "DEFINE QLOCAL(SPLIT) CLUSTER(BANK) DEFBIND(NOTFIXED)",
    "WEST": "DEFINE QALIAS(SPLIT) TARGET(GONE) CLUSTER(BANK) DEFBIND(NOTFIXED)",
}
DEAD = 3
FULL = 4


def sent(number, dest, name="LOANS", **others):
    return traced_put(number, number, "GATE", dest, name, **others)


def received(number, host, name="LOANS", delay=0, **others):
    dest = None if others.get("reason") else host
    return traced_put(number, number + delay, host, dest, name, "GATE", **others)


def senders_calls():
    """DESK's only channel is captured as retrying, although it sends."""
    return [
        sent(1, "EAST"),
        sent(2, "NORTH"),
        sent(DEAD, "WEST"),
        sent(FULL, None, "OWN", reason=2053),
        sent(5, "GATE", "REPLY.77"),
        traced_put(6, 6, "DESK", "GATE", "ORDERS"),
        traced_put(7, 7, "DESK", "GATE", "ORDERS"),
    ]


def hosts_calls():
    return [
        received(1, "EAST"),
        received(DEAD, "WEST", reason=2053),
        received(DEAD, "WEST", "DLQ"),
        received(6, "WEST"),
        received(7, "EAST", delay=90),
    ]


RECORDED = {
    1: ("arrived", "EAST", 0, "confirmed"),
    2: ("arrived", "NORTH", 0, "predicted"),
    DEAD: ("failed", "WEST", 2053, "corrected"),
    FULL: ("failed", "GATE", 2053, "corrected"),
    5: ("arrived", "GATE", 0, "corrected"),
    6: ("arrived", "WEST", 0, "corrected"),
    7: ("arrived_late", "EAST", 0, "corrected"),
}


def prepare_day(lake, folder):
    """Ingest the capture, and return the files of records."""
    Capture(0, {"FRONT.GATE": "RETRYING"}, MORE).ingest(lake, folder)
    senders = write_trace(folder / "senders.json", senders_calls())
    return [senders, write_trace(folder / "hosts.json", hosts_calls())]
