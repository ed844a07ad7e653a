"""Lakes of `outage_estate` for `what-if --method history`."""

import clwl_spark as cw
from support.estates.outage_estate import SCTQ, Capture, load, put
from support.reference.records import message_id, traced_put, write_trace

DISABLED = "ALTER QLOCAL(LOANS) PUT(DISABLED)\n"
ONLY_WEST = {"EAST": DISABLED, "NORTH": DISABLED}
ENABLE = "ALTER QLOCAL(LOANS) PUT(ENABLED) ON NORTH"
NOT_EAST = "ALTER QLOCAL(FIXED) PUT(DISABLED) ON EAST"
NEW_PAIR_HOST = "DEFINE QLOCAL(PAIR) CLUSTER(BANK) DEFBIND(OPEN) ON NORTH"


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
        lake.route(hops=hops)


def build_outage_day(spark, folder):
    """Of 180 puts from 06:00 to 09:00, 60 meet an outage from 07:00 on, and a queue for 25."""
    with cw.lake(folder / "lake", spark=spark) as lake:
        captures = [Capture(0, more=ONLY_WEST, max_depth=25)]
        fill(lake, folder, captures, orders(range(180)), west_down(60, 120))


def build_bound_day(spark, folder, held=0):
    """Two handles are bound to WEST, which a simulation would not choose for both.

    One is an application's on the gateway, and one is the gateway's channel's. Of their 60
    messages, 20 meet an outage and a queue for 12. Later, single puts to PAIR use both its hosts.
    In between, `held` other messages wait on DESK and arrive late.
    """
    pair = "DEFINE QLOCAL(PAIR) CLUSTER(BANK) DEFBIND(OPEN)"
    more = {"EAST": pair, "WEST": pair}
    events = west_down(10.8, 20.8)
    puts = [put(41 + number / 300, "DESK", "ORDERS") for number in range(held)]
    if held:
        more["DESK"] = f"DEFINE QLOCAL({SCTQ}) USAGE(XMITQ) MAXDEPTH({held})"
        events += [(40, "FRONT.GATE", "RETRYING"), (120, "FRONT.GATE", "RUNNING")]
    calls = []
    for minute in range(1, 31):
        calls.append(traced_put(minute, minute, "GATE", "WEST", "FIXED", open_id=1))
        number = 100 + minute
        puts.append(put(minute + 0.5, "SHOP", "PINNED", message_id=message_id(number).hex()))
        calls.append(traced_put(number, minute + 0.5, "GATE", "WEST", "FIXED", "SHOP"))
    for number in range(200, 240):
        host = "EAST" if number % 4 < 2 else "WEST"
        calls.append(traced_put(number, number, "GATE", host, "PAIR", open_id=number))
    with cw.lake(folder / "lake", spark=spark) as lake:
        capture = Capture(0, more=more, max_depth=12)
        fill(lake, folder, [capture], puts, events, hops=None)
        lake.load(write_trace(folder / "trace.json", calls))
        lake.route(hops=8)


def counts(result, side):
    """Return the messages that are on time, late, waiting and failed."""
    return tuple(result.progress[side][["arrived", "arrived_late", "waiting", "failed"]])
