"""Lakes of `outage_estate` for `what-if --method history`."""

import clwl_spark as cw
from support.estates.outage_estate import SCTQ, Capture, load, put

DISABLED = "ALTER QLOCAL(LOANS) PUT(DISABLED)\n"
ONLY_WEST = {"EAST": DISABLED, "NORTH": DISABLED}
ENABLE = "ALTER QLOCAL(LOANS) PUT(ENABLED) ON NORTH"


def deepen(depth):
    return f"ALTER QLOCAL({SCTQ}) MAXDEPTH({depth}) ON GATE"


def west_down(start, end):
    return [(start, "BANK.WEST", "RETRYING"), (end, "BANK.WEST", "RUNNING")]


def orders(minutes):
    """Return puts that are made on the gateway and sent through it, in turn."""
    targets = (("GATE", "LOANS"), ("DESK", "ORDERS"), ("SHOP", "ORDERS"))
    return [put(minute, *targets[index % 3]) for index, minute in enumerate(minutes)]


def fill(lake, folder, captures, puts, events=(), hops=8):
    """Store some input. With `hops=0` only first hops are routed, and with None nothing is."""
    for capture in captures:
        capture.ingest(lake, folder)
    load(lake, folder, puts, events)
    if hops is not None:
        lake.route(hops=hops or None)


def build_outage_day(spark, folder):
    """Of 180 puts from 06:00 to 09:00, 60 meet an outage from 07:00 on, and a queue for 25."""
    with cw.lake(folder / "lake", spark=spark) as lake:
        captures = [Capture(0, more=ONLY_WEST, max_depth=25)]
        fill(lake, folder, captures, orders(range(180)), west_down(60, 120))


def counts(result, side):
    """Return the messages that are on time, late, waiting and failed."""
    return tuple(result.progress[side][["arrived", "arrived_late", "waiting", "failed"]])
