"""Every surface gives the planted counts of the realistic week, for a day and for all of it.

The report and the explorer are checked in tests/tools/explorer/test_week.py, gates in
test_end_of_path.py, and `route` in test_daily_job.py.
"""

import json
import re
from collections import Counter
from datetime import timedelta

import pytest
from cli.readme_commands import ROOT
from lakehouse.questions.asking import duck
from support.estates.week import Week, expected
from support.lakes.lake_rows import stored_rows, tables_of

from clwl_spark.cli import main

pytestmark = [pytest.mark.full, pytest.mark.slow]

WEEK = Week()
MANUAL = re.findall(
    r"\? \| `(.+)` \| `(SELECT .+)` \|",
    (ROOT / "docs/how-to/python-and-sql.md").read_text(encoding="utf-8"),
)
"""The arguments of `clwl ask`, and the SELECT, for each of the manual's questions."""


@pytest.fixture
def clwl(spark, week_lake, capsys):  # noqa: ARG001  (commands use the active session)
    def run(*words):
        assert main([*map(str, words), f"--lake={week_lake}", "--json"]) == 0
        return json.loads(capsys.readouterr().out)

    return run


def in_duckdb(folder, script):
    rows = {name: stored_rows(folder, name) for name in tables_of(folder)}
    return duck(rows).execute(script)


def views_script(capsys, **period):
    assert main(["ask", "--sql", *(f"--{x}={y}" for x, y in period.items())]) == 0
    return capsys.readouterr().out


def planted_causes(puts):
    return Counter(WEEK.faults[x.end.fault].object for x in puts if x.end.is_harm)


def sums(rows, key, amount):
    return sum((Counter({x[key]: x[amount]}) for x in rows), Counter())


def test_views_in_duckdb_count_only_the_period(week_lake, capsys):
    day = WEEK.days["tuesday"]  # It has faults, and days on both sides.
    period = {"since": day.date, "until": day.date + timedelta(days=1)}
    connection = in_duckdb(week_lake, views_script(capsys, **period))
    for view in ("puts", "final_dispositions", "dispositions_per_hour"):
        rows = connection.table(view).df().to_dict("records")
        check_rows(rows, day.puts)


def check_rows(rows, puts):
    amount = "copies" if "copies" in rows[0] else "messages"
    assert sums(rows, "disposition", amount) == expected(puts)["dispositions"]
    assert sums((x for x in rows if x["is_harm"]), "cause_object", amount) == planted_causes(puts)


def check_answers(failed, rates, causes, load, unread, idle):
    """Compare answers to the manual's questions, shaped like its SELECTs', with the right ones."""
    assert failed == [(WEEK.days["tuesday"].expected()["not_arrived"],)]
    days = [x.expected() for x in WEEK.days.values()]
    right = [1 - x["not_arrived"] / sum(x["dispositions"].values()) for x in days]
    assert [x[1] for x in rates] == pytest.approx(right)
    assert [(x[0], x[2]) for x in causes] == planted_causes(WEEK.puts).most_common()
    assert unread == [("Z1S2", "Z1.AUDIT", expected(WEEK.puts)["faults"]["no_reader"])]
    # One handle on Z1.LEDGER stays bound to the other host all week.
    assert sorted(idle) == [("Z1S2", "Z1.ARCHIVE"), ("Z1S2", "Z1.LEDGER")]
    # On Tuesday the branch sends late. A gateway forwards what passes between zone and hub.
    assert "Z1B1" in {x[0] for x in load}
    assert {x[0] for x in load if x[1] and x[3]} == {"Z1G1", "Z1G2"}
    crossing = [
        x
        for x in WEEK.days["tuesday"].puts
        if not x.end.is_harm and "G" not in x.qmgr and x.qmgr[0] != x.end.qmgrs[0][0]
    ]
    assert sum(x[3] for x in load if x[1]) == len(crossing)


def test_each_question_of_the_manual_takes_one_ask(clwl):
    columns = (
        "not_arrived", "day arrival_rate", "cause_object cause on_all_qmgrs",
        "qmgr channel messages forwarded", "qmgr queue unread", "dest_qmgr object_name",
    )  # fmt: skip
    answers = (
        (tuple(map(row.get, names.split())) for row in clwl("ask", *words.split())["rows"])
        for (words, _), names in zip(MANUAL, columns, strict=True)
    )
    check_answers(*([*dict.fromkeys(x)] for x in answers))


def test_each_question_of_the_manual_takes_one_select(week_lake, capsys):
    connection = in_duckdb(week_lake, views_script(capsys))
    check_answers(*(connection.execute(x).fetchall() for _, x in MANUAL))


def test_a_sender_channel_carries_its_late_messages_too(clwl):
    rows = [x for x in clwl("ask", "busiest-channels")["rows"] if x["qmgr"] == "Z1B1"]
    channel = WEEK.faults["wrong_conname"].object
    sent = sum(x.qmgr == "Z1B1" and not x.end.is_harm for x in WEEK.puts)
    found = [(x["channel"], x["dest_qmgr"], x["messages"]) for x in rows]
    assert found == [(channel, channel.split(".")[1], sent)]
