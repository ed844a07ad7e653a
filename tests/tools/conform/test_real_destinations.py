"""A kept column with each message's real destination is compared with the prediction."""

from datetime import UTC, datetime, timedelta
from itertools import cycle, islice

import pandas as pd
import pytest
from support.platforms.spark_jobs import temporary_schema

import clwl_spark as cw

pytestmark = pytest.mark.full

NOON = datetime(2026, 3, 2, 12, tzinfo=UTC)
EVEN = ["H1", "H2"]
UNEVEN = ["H1"] * 9 + ["H2"]
WRONG = ["H1", "H2"] * 50 + ["SPARE"]
CASES = {
    # Sender: the name that it puts to, and where the messages went in turn.
    "DIRECT": ("WORK", ["H2  ", "H1"]),
    "DIRECT_UNEVEN": ("WORK", UNEVEN),
    "DIRECT_WRONG": ("WORK", WRONG),
    "ONE": ("VIA.G1", EVEN),
    "ONE_UNEVEN": ("VIA.G2", UNEVEN),
    "ONE_WRONG": ("VIA.G1", WRONG),
    "ONE_BOUND": ("BOUND.G3", ["H2"]),
    "ONE_SPREAD": ("BOUND.G4", EVEN),
    "TWO": ("VIA.BOTH", ["H2", "H2", "H1", "H1"]),
    "TWO_UNEVEN": ("OTHER.BOTH", ["H3"] * 9 + ["H4"]),
    "TWO_WRONG": ("VIA.BOTH", WRONG),
    "TWO_BOUND": ("BOUND.BOTH", ["H2"]),
    "OUTSIDE": ("OUT", EVEN),
    "OUTSIDE_WRONG": ("OUT", WRONG),
    "LOCAL": ("OWN", ["LOCAL"] * 100 + ["H1"]),
    "LEAVING": ("OUT", ["ABROAD"]),
    "LONG": ("VIA.SMALL", ["SMALL"]),
    "REFUSED": ("MISSING", ["H1"]),
    "BLANK": ("WORK", ["", None, "NULL", "n/a "]),
}
PUTS = 404


def alias(name, target="WORK", defbind="NOTFIXED"):
    return f"DEFINE QALIAS({name}) TARGET({target}) CLUSTER(C) DEFBIND({defbind})\n"


def queue(name, priority=5):
    return f"DEFINE QLOCAL({name}) CLUSTER(C) DEFBIND(NOTFIXED) CLWLPRTY({priority})\n"


def sender_to(gateway):
    return (
        "DEFINE QREMOTE(OUT) RNAME(WORK) RQMNAME(ANY) XMITQ(X)\nDEFINE QLOCAL(X) USAGE(XMITQ)\n"
        f"DEFINE CHANNEL(IN.{gateway}) CHLTYPE(SDR) XMITQ(X) CONNAME('{gateway}')\n"
        f"START CHANNEL(IN.{gateway})"
    )


BOTH = alias("VIA.BOTH") + alias("OTHER.BOTH", "OTHER") + alias("BOUND.BOTH", defbind="OPEN")
SCRIPTS = {
    **dict.fromkeys(CASES, ""),
    **dict.fromkeys(EVEN, queue("WORK") + "ALTER QMGR REPOS(C)"),
    **dict.fromkeys(("H3", "H4"), queue("OTHER")),
    "SPARE": queue("WORK", priority=1),
    **{name: alias(f"VIA.{name}") for name in ("G1", "G2")},
    **{name: alias(f"BOUND.{name}", defbind="OPEN") for name in ("G3", "G4")},
    **dict.fromkeys(("LEFT", "RIGHT"), BOTH),
    **dict.fromkeys(("OUTSIDE", "OUTSIDE_WRONG"), sender_to("G5")),
    "G5": "DEFINE CHANNEL(IN.G5) CHLTYPE(RCVR)\nDEFINE QREMOTE(ANY)",
    "SMALL": alias("VIA.SMALL") + "DEFINE QLOCAL(DEAD)\nALTER QMGR DEADQ(DEAD)\n"
    "DEFINE QLOCAL(SYSTEM.CLUSTER.TRANSMIT.QUEUE) USAGE(XMITQ) MAXMSGL(1000) REPLACE",
    "LOCAL": "DEFINE QLOCAL(OWN)",
    "LEAVING": sender_to("PARTNER"),
}


def ingest(lake, folder):
    folder.mkdir()
    for name, script in SCRIPTS.items():
        repository = "H2" if name == "H1" else "H1"
        (folder / f"{name}.mqsc").write_text(
            f"DEFINE CHANNEL(TO.{name}) CHLTYPE(CLUSRCVR) CLUSTER(C) CONNAME('{name}')\n"
            f"DEFINE CHANNEL(TO.{repository}) CHLTYPE(CLUSSDR) CLUSTER(C) CONNAME('{repository}')\n"
            f"{script}\n"
        )
    lake.ingest(folder, snapshot="S", valid_from="2026-01-01T00:00:00Z")


def puts_of(cases):
    rows = []
    for sender, (name, hosts) in cases.items():
        for host in islice(cycle(hosts), PUTS):
            put_time = NOON + timedelta(seconds=len(rows))
            rows.append({"qmgr": sender, "object_name": name, "put_time": put_time, "Host": host})
    return pd.DataFrame(rows).assign(bind="NOT_FIXED", msg_length=5000)


def load_and_compare(lake, folder):
    ingest(lake, folder / "scripts")
    lake.load_frame(puts_of(CASES), keep_columns={"real_destination": "Host"})
    lake.route(hops=4)
    return lake.conform()


def findings(result):
    """Return each sender's verdicts on shares, and its other differences with their messages."""
    found = {sender: [] for sender in CASES}
    for share in result.shares:
        found[share["qmgr"]].append((share["at"], share["verdict"]))
    for difference in result.differences:
        if difference.kind != "share":
            found[difference.qmgr].append((difference.kind, difference.messages))
    return found


EXPECTED = {
    "DIRECT": [("first hop", "agrees")],
    "DIRECT_UNEVEN": [("first hop", "differs")],
    "DIRECT_WRONG": [("first hop", "agrees"), ("eliminated route", 4)],
    "ONE": [("end", "agrees")],
    "ONE_UNEVEN": [("end", "differs")],
    "ONE_WRONG": [("end", "agrees"), ("unknown route", 4)],
    "ONE_BOUND": [("end", "cannot tell")],
    "ONE_SPREAD": [("end", "agrees"), ("moved handle", PUTS - 1)],
    "TWO": [("end", "agrees")],
    "TWO_UNEVEN": [("end", "differs")],
    "TWO_WRONG": [("end", "agrees"), ("unknown route", 4)],
    "TWO_BOUND": [("end", "cannot tell")],
    "OUTSIDE": [("end", "agrees")],
    "OUTSIDE_WRONG": [("end", "agrees"), ("unknown route", 4)],
    "LOCAL": [("unknown route", 4)],
    "LEAVING": [],
    "LONG": [],
    "REFUSED": [("other result", PUTS)],
    "BLANK": [],
}


@pytest.mark.core
def test_routes_and_shares_are_compared_directly_and_through_gateways(spark, tmp_path):
    with cw.lake(tmp_path / "lake", spark=spark, create=True) as lake:
        result = load_and_compare(lake, tmp_path)
        assert findings(result) == EXPECTED, str(result)
        assert result.seen == result.compared + PUTS == PUTS * (len(CASES) - 1)
        assert str(result).startswith("DIFFERS")
        assert not lake.view("puts").where("final_qmgr = 'SPARE'").count()


@pytest.mark.slow
def test_a_file_is_compared_as_far_as_it_is_routed_and_until_it_is_unloaded(spark, tmp_path):
    file = tmp_path / "puts.csv"
    puts_of({name: CASES[name] for name in ("DIRECT", "TWO")}).to_csv(file, index=False)
    with cw.lake(tmp_path / "lake", spark=spark, create=True) as lake:
        ingest(lake, tmp_path / "scripts")
        lake.load(file, keep_columns="real_destination=Host")
        lake.route(hops=0)
        first_hops = lake.conform()
        assert (first_hops.compared, first_hops.not_compared[0]["n"]) == (PUTS, PUTS)

        lake.route(hops=4)
        result = lake.conform(fail_under=1)
        assert (result.verdict, result.compared, result.undecided) == ("agrees", 2 * PUTS, 0)
        lake.unload(file)
        assert lake.conform().seen == 0


@pytest.mark.spark
def test_a_catalog_gives_the_same_findings(spark, tmp_path):
    settings = {"checkpoints": str(tmp_path / "checkpoints")}
    with (
        temporary_schema(spark, "real_ends", tmp_path / "schema") as schema,
        cw.lake(catalog=schema, spark=spark, create=True, settings=settings) as lake,
    ):
        assert findings(load_and_compare(lake, tmp_path)) == EXPECTED
