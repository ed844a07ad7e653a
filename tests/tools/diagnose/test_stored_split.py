"""SRV1 is put-disabled on Monday, and catches up on Tuesday. By Wednesday the weights apply."""

import shutil

import pandas as pd
import pytest
from support.lakes.templates import template

import clwl_spark as cw

pytestmark = pytest.mark.full

WEIGHTS = {"SRV1": 50, "SRV2": 25, "SRV3": 25}
PUTS = {"on the gateway": ("GW1", "ORDERS"), "through it": ("APP", "ORDERS.IN")}
TUESDAY = {"since": "2026-09-15", "until": "2026-09-16"}


def member(name, cluster, weight=50):
    kind = f"CHLTYPE(CLUSRCVR) CLUSTER({cluster}) CONNAME('{name}') CLWLWGHT({weight})"
    return f"DEFINE CHANNEL({cluster}.{name}) {kind}\n"


def write_estate(folder, disabled=""):
    scripts = {"APP": member("APP", "FRONT"), "GW1": member("GW1", "BACK")}
    scripts["GW2"] = member("GW2", "BACK") + member("GW2", "FRONT") + "ALTER QMGR REPOS(FRONT)\n"
    scripts["GW2"] += "DEFINE QALIAS(ORDERS.IN) TARGET(ORDERS) CLUSTER(FRONT) DEFBIND(NOTFIXED)"
    for name, weight in WEIGHTS.items():
        put = "DISABLED" if name == disabled else "ENABLED"
        scripts[name] = member(name, "BACK", weight) + "ALTER QMGR REPOS(BACK)\n"
        scripts[name] += f"DEFINE QLOCAL(ORDERS) CLUSTER(BACK) DEFBIND(NOTFIXED) PUT({put})"
    folder.mkdir()
    for name, script in scripts.items():
        (folder / f"{name}.mqsc").write_text(script)
    return folder


def build(spark, folder, hops):
    lake = cw.lake(folder / "lake", spark=spark, create=True)
    for day, disabled in ((14, "SRV1"), (15, ""), (16, "")):
        estate = write_estate(folder / str(day), disabled)
        lake.ingest(estate, f"day{day}", observer="{stem}", valid_from=f"2026-09-{day}T06:00Z")
    puts = [
        (qmgr, name, day * 1000 + number, f"2026-09-{day}T08:00:00Z")
        for qmgr, name in PUTS.values()
        for day in (14, 15, 16)
        for number in range(200)
    ]
    lake.load_frame(pd.DataFrame(puts, columns=["qmgr", "object_name", "put_seq", "put_time"]))
    lake.route(hops=hops)


def routed_lake(spark, tmp_path, hops):
    built = template((__name__, hops), lambda folder: build(spark, folder, hops))
    return cw.lake(shutil.copytree(built / "lake", tmp_path / "lake"), spark=spark)


def diagnose(lake, put, **options):
    qmgr, name = PUTS[put]
    result = lake.diagnose(qmgr=qmgr, object_name=name, **options)
    routed = {host["qmgr"]: host["routed"] for host in result.split["destinations"]}
    causes = [(cause["kind"], cause["qmgr"]) for cause in result.causes]
    return routed["SRV1"], causes, result.split["is_simulated"]


@pytest.mark.parametrize(
    ("put", "options", "share", "chooser"),
    [
        pytest.param("through it", TUESDAY, 1.0, "GW2", marks=pytest.mark.core),
        ("on the gateway", TUESDAY, 1.0, "GW1"),
        ("through it", {}, 0.75, "GW2"),  # Monday had other routes, so it is left out.
        ("through it", {"since": "2026-09-16"}, 0.5, None),
    ],
)
def test_diagnose_reads_the_stored_split(spark, tmp_path, put, options, share, chooser):
    routed, causes, is_simulated = diagnose(routed_lake(spark, tmp_path, 8), put, **options)
    assert (routed, is_simulated) == (pytest.approx(share, abs=0.01), False)
    if chooser:
        assert causes[0] == ("catching-up", chooser)
    else:
        assert "catching-up" not in dict(causes)


def test_the_traffics_shares_are_the_past_ones_unless_a_snapshot_is_named(spark, tmp_path):
    lake = routed_lake(spark, tmp_path, 8)

    def load_of_srv1(**options):
        shares = lake.traffic_shares(**TUESDAY, **options).by_queue_manager
        return shares.set_index("dest_qmgr")["expected"]["SRV1"]

    assert (load_of_srv1(), load_of_srv1(snapshot="day15")) == (400, 200)
    assert "estimated_under" not in lake.traffic_shares().to_json()["period"]
