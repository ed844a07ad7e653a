"""Any number of like days in the estate of `outage_estate`, as the daily job gets them.

Each has a capture, an outage that holds messages, and new reply queues.
"""

import csv

from support.estates.outage_estate import Capture, at, event_text, put

MINUTES_PER_DAY = 1440


def run_day(lake, folder, day, messages=40, **options):
    """Write a day's files into a new subfolder, and return the job's result."""
    folder = folder / f"day{day}"
    records = folder / "records"
    records.mkdir(parents=True)
    start = day * MINUTES_PER_DAY
    events = [
        event_text(at(start + minute), "DESK", "FRONT.GATE", status)
        for minute, status in ((60, "RETRYING"), (180, "RUNNING"))
    ]
    (records / "events.json").write_text("".join(events))

    puts = []
    for number in range(messages):
        minute = start + 2 + number * 900 / messages
        if number % 4:
            puts.append(put(minute, "DESK", "ORDERS"))
        else:
            puts.append(put(minute, "WEST", f"AMQ.{day:08X}{number // 20:08X}", "NORTH"))
    with (records / "puts.csv").open("w", newline="") as file:
        writer = csv.DictWriter(file, puts[0])
        writer.writeheader()
        writer.writerows(puts)

    model = "DEFINE QMODEL(REPLY.MODEL) DEFTYPE(PERMDYN)\n"
    Capture(start, more={"NORTH": model}).ingest(lake, folder)
    return lake.daily(records=records, **options)
