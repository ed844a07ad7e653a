"""A table of puts, saved in some messy way, gives the same puts as its clean twin."""

import csv
import io
import json
import random
from datetime import UTC, datetime, timedelta, timezone

import pytest
from lakehouse.load.tables_of_puts import table
from support.random_cases.seed import SEED

from clwl_spark.lakehouse.load import spool
from clwl_spark.lakehouse.load.tabular import json_tables
from clwl_spark.mq.text import csv_rows

NAMES = {
    "qmgr": ["QMGR", "Queue Manager", "QMgrName"],
    "put_time": ["Timestamp", "PUT TIME", "When"],
    "object_name": ["Queue", "Queue Name", "objectName"],
    "object_qmgr": ["Object QMgr", "ObjectQMgrName"],
    "bind": ["Bind option", "BIND"],
    "open_id": ["Hobj", "Open ID"],
    "persistent": ["Persistence"],
}
EAST = timezone(timedelta(hours=5, minutes=30))
TIMES = [
    lambda x: f"{x:%Y-%m-%d %H:%M:%S.%f} UTC",
    lambda x: f"{x.astimezone(EAST):%Y-%m-%d %H:%M:%S,%f %z}",
    lambda x: f"{x.month}/{x.day}/{x:%Y %I:%M:%S.%f %p}",
    lambda x: f"{x:%d/%m/%Y %H:%M:%S.%f}",
    lambda x: f"{x:%d.%m.%Y %H.%M.%S.%f}",
    lambda x: f"{x:%d-%b-%Y %H:%M:%S.%f}",
    lambda x: f"{x:%Y%m%d%H%M%S%f}"[:16],
    lambda x: f"{x:%Y-%m-%dT%H:%M:%S.%f}000Z",
    lambda x: str(round(x.timestamp() * 1000)),
]
WRAPPINGS = ["{}", "{}", "{}    ", '="{}"', "'{}'", "\u00a0{}\u200b"]
NOTES = ["", "ok", "a, b; c|d", 'a 5" disk', "two\nlines", "Größe"]


def clean_puts(rng):
    # The first day is above 12, so the file shows its order of day and month.
    at = datetime(2026, rng.randint(1, 12), rng.randint(13, 28), tzinfo=UTC)
    for _ in range(rng.randint(1, 12)):
        yield {
            "qmgr": rng.choice(["QM1", "qm.2"]),
            "put_time": at,
            "object_name": rng.choice(["ORDERS", "A/B_%", "0042"]),
            "object_qmgr": rng.choice(["", "HUB"]),
            "bind": rng.choice(["", "ON_OPEN", "NOT_FIXED"]),
            "open_id": rng.choice(["", str(rng.randrange(2**60))]),
            "persistent": rng.choice(["", "true", "false"]),
        }
        at += timedelta(milliseconds=10 * rng.randrange(10**8))


def respelled(puts, rng):
    names = {x: rng.choice([x, *NAMES[x]]) for x in rng.sample([*NAMES], len(NAMES))}
    time, has_two_columns = rng.choice(TIMES), rng.random() < 0.2
    for put in puts:
        cells = {**put, "put_time": time(put["put_time"])}
        if put["bind"]:
            cells["bind"] = rng.choice([f"MQOO_BIND_{put['bind']}", put["bind"].lower()])
        flags = {"": ["2"], "true": ["1", "Yes"], "false": ["MQPER_NOT_PERSISTENT", "FALSE"]}
        cells["persistent"] = rng.choice(flags[put["persistent"]])
        row = {
            name: rng.choice(WRAPPINGS).format(cells[x]) if cells[x] else rng.choice(["", "\\N"])
            for x, name in names.items()
        }
        if has_two_columns:
            del row[names["put_time"]]
            at = put["put_time"]
            row |= {"PutTime": f"{at:%H%M%S%f}"[:8], "PutDate": f"{at:%Y%m%d}"}
        yield row | {"Note": rng.choice(NOTES), "Sequence number": "1", "Type": "Datagram"}


def as_csv(rows, rng):
    separator, end = rng.choice(",;\t|"), rng.choice(["\n", "\r\n"])
    out = io.StringIO(newline="")
    out.write(rng.choice(["", f"Puts of the day{end}{end}", f"sep={separator}{end}"]))
    quoting = rng.choice([csv.QUOTE_MINIMAL, csv.QUOTE_ALL])
    writer = csv.writer(out, delimiter=separator, lineterminator=end, quoting=quoting)
    tail = rng.choice([[], [""]])
    writer.writerow([*rows[0], *tail])
    for row in rows:
        writer.writerow([*row.values(), *tail])
        if rng.random() < 0.15:
            writer.writerow(rng.choice([[], [""] * len([*row, *tail]), [*row, *tail]]))
    return out.getvalue()


def as_json(rows, rng):
    if rng.random() < 0.5:
        rows = [row | {"tags": {"app": "x", "hops": [1, {"n": 2}]}} for row in rows]
    documents = rng.choice([rows, rows, [rows], [{"total": len(rows), "result": {"items": rows}}]])
    indent, is_ascii = rng.choice([None, None, 2]), rng.random() < 0.5
    return "".join(json.dumps(x, indent=indent, ensure_ascii=is_ascii) + "\n" for x in documents)


@pytest.mark.parametrize("save", [as_csv, as_json])
@pytest.mark.parametrize("case", range(25))
def test_a_messy_table_gives_the_puts_of_its_clean_twin(monkeypatch, save, case):
    rng = random.Random(f"{SEED} {save.__name__} {case}")
    puts = [*clean_puts(rng)]
    lines = [NAMES, *(map(str, x.values()) for x in puts)]
    clean = table("".join(",".join(x) + "\n" for x in lines))
    assert clean.rows["messages"].num_rows == len(puts)
    if rng.random() < 0.5:
        monkeypatch.setattr(spool, "SLICE", 5)
        monkeypatch.setattr(csv_rows, "BLOCK_BYTES", rng.randint(1, 400))
        monkeypatch.setattr(json_tables, "BLOCK_BYTES", rng.randint(300, 900))
        monkeypatch.setattr(json_tables, "WINDOW_BYTES", rng.randint(20, 400))
        monkeypatch.setattr(json_tables, "WHOLE_BYTES", 600)
    text = save([*respelled(puts, rng)], rng)
    text = text.rstrip("\r\n") if rng.random() < 0.3 else text
    messy = table(text.encode(rng.choice(["utf-8", "utf-8-sig", "utf-16", "utf-16-le"])))
    assert messy.rejects == [], text
    assert messy.rows["messages"].to_pylist() == clean.rows["messages"].to_pylist(), text
