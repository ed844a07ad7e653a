"""One random estate and day give the same routes, or the same refusal, whichever way they come.

Each case combines a form of the topology, a form of the puts and an entrance. The seed rotates the
combinations, and the soak also draws more estates.
"""

import os
import random
from datetime import datetime, timedelta
from functools import cache
from typing import NamedTuple
from zoneinfo import ZoneInfo

import pandas as pd
import pytest
from deltalake import write_deltalake
from support.platforms.spark_jobs import temporary_schema
from support.random_cases.seed import CASES, SEED

import clwl_spark as cw
from clwl_spark.lakehouse.load.source_tables import catalog_tables

pytestmark = pytest.mark.full

TABLE_FORMS = ("csv", "parquet", "delta", "pandas", "spark")
TOPOLOGY_FORMS = ("mqsc", *TABLE_FORMS)
ENTRANCES = ("daily", "steps", "route")
ZONES = ("Europe/London", "America/New_York", "Asia/Kolkata", "Australia/Sydney")
DAY = "2026-07-14"
CAPTURED = "2026-07-13T09:00:00Z"
HOSTS = ("H1", "H2", "H3", "H4")

WORDS = {
    "QLOCAL": ["qlocal", "MQQT_LOCAL", "Local "],
    "QALIAS": ["MQCQT_ALIAS_Q", "alias", ""],
    "ENABLED": ["No", "0", "MQQA_PUT_ALLOWED"],
    "DISABLED": ["Yes", "true", "Inhibited"],
    "NOTFIXED": ["MQBND_BIND_NOT_FIXED", "not fixed"],
    "RETRYING": ["MQCHS_RETRYING", "retrying"],
    "ON_OPEN": ["ON_OPEN", "MQOO_BIND_ON_OPEN", "open", "16384"],
    "ORDERS.IN": ["ORDERS.IN", "ORDERS.IN   "],
}
TOPOLOGY_LABELS = {"qtype": "TYPE", "put": "Locked", "target": "TARGQ", "clwlwght": "CLWL_WGHT"}
TOPOLOGY_FIELDS = {"queues.put_inhibited": "locked"}
PUT_LABELS = {
    "qmgr": ["qmgr", "Queue Manager"],
    "put_time": ["put_time", "Timestamp"],
    "object_name": ["QueueName", "JMSDestination"],
    "object_qmgr": ["object_qmgr", "ObjectQMgrName"],
    "message_id": ["MsgId", "JMSMessageID"],
    "open_id": ["open_id", "Hobj"],
    "operation": ["operation", "verb", "what"],
}
TIME_FORMS = {
    "instant": lambda times: times,
    "offset": lambda times: times.map(pd.Timestamp.isoformat),
    "local": lambda times: times.dt.tz_localize(None),
    "local text": lambda times: times.dt.strftime("%d/%m/%Y %H:%M:%S"),
}
COMPARED = ("qmgr", "unix_micros(put_time)", "hop", "at_qmgr", "dest_qmgr", "reason")


class World(NamedTuple):
    """An estate and its day. `puts` has each put once, and `rows` is what an export lists."""

    zone: str
    tables: dict[str, pd.DataFrame]
    avoided: list[str]
    puts: pd.DataFrame
    rows: pd.DataFrame


class Case(NamedTuple):
    number: int
    entrance: str
    topology_form: str
    puts_form: str
    time_form: str

    def __str__(self):
        return " ".join(map(str, self))


def rotating_cases(count):
    for number in range(count):
        turn = number + SEED
        entrance = ENTRANCES[number % len(ENTRANCES)]
        puts_forms = TABLE_FORMS[-2:] if entrance == "route" else TABLE_FORMS
        yield Case(
            number,
            entrance,
            TOPOLOGY_FORMS[(turn + number // len(TOPOLOGY_FORMS)) % len(TOPOLOGY_FORMS)],
            puts_forms[turn % len(puts_forms)],
            [*TIME_FORMS][(turn + SEED // len(TIME_FORMS)) % len(TIME_FORMS)],
        )


@cache
def random_world(number):
    """APP reaches the hosts of ORDERS through an alias on the gateway GW."""
    rng = random.Random(f"{SEED} {number}")
    zone = rng.choice(ZONES)
    disabled, retrying = rng.sample(HOSTS, 2)
    channels = [(name, f"FRONT.{name}", "FRONT", 50) for name in ("APP", "GW")]
    channels += [(name, f"BACK.{name}", "BACK", rng.randint(20, 99)) for name in ("GW", *HOSTS)]
    queues = [
        (host, "ORDERS", "BACK", "QLOCAL", "DISABLED" if host == disabled else "ENABLED", "")
        for host in HOSTS
    ]
    queues += [("GW", "ORDERS.IN", "FRONT", "QALIAS", "ENABLED", "ORDERS")]
    status = {"qmgr": "GW", "channel": f"BACK.{retrying}", "chltype": "CLUSSDR"}
    channel_columns = ["qmgr", "channel", "cluster", "clwlwght"]
    queue_columns = ["qmgr", "queue", "cluster", "qtype", "put", "target"]
    tables = {
        "queue_managers": pd.DataFrame({"qmgr": ["APP", "GW", *HOSTS]}),
        "cluster_channels": pd.DataFrame(channels, columns=channel_columns),
        "queues": pd.DataFrame(queues, columns=queue_columns).assign(defbind="NOTFIXED"),
        "channel_status": pd.DataFrame([status | {"remote_qmgr": "", "status": "RETRYING"}]),
    }
    puts = random_puts(rng, zone, [host for host in HOSTS if host != retrying])
    copies = puts[:40].sample(3, random_state=rng.randrange(1000))
    gets = puts[:5].assign(operation="MQGET", object_name="REPLIES")
    rows = pd.concat([puts, copies, gets], ignore_index=True)
    return World(zone, tables, [disabled, retrying], puts, rows)


def random_puts(rng, zone, reachable):
    midnight = datetime.fromisoformat(DAY).replace(tzinfo=ZoneInfo(zone))
    seconds = sorted(rng.sample(range(24 * 3600), 44))
    routes = [("APP", "ORDERS.IN"), ("GW", "ORDERS.IN"), ("GW", "ORDERS"), ("APP", "ABSENT")]
    puts = []
    for number, second in enumerate(seconds):
        qmgr, name = routes[number] if number < len(routes) else rng.choice(routes)
        handle = rng.choice([None, None, 1 + routes.index((qmgr, name))])
        put = {"qmgr": qmgr, "put_time": midnight + timedelta(seconds=second), "object_name": name}
        put |= {"object_qmgr": None, "message_id": f"414D51{number:042X}", "open_id": handle}
        puts.append(put | {"bind": "ON_OPEN" if handle else None, "operation": "MQPUT"})

    # One ID is on several puts if an application never resets it, and in a distribution list.
    on_gateway = {"qmgr": "GW", "object_name": "ORDERS", "open_id": None, "bind": None}
    reused = [put | on_gateway | {"message_id": "FEED"} for put in puts[40:43]]
    listed = [puts[43] | on_gateway | {"object_qmgr": host} for host in reachable]
    frame = pd.DataFrame([*puts[:40], *reused, reused[-1], *listed])
    return frame.astype({"open_id": "Int64", "put_time": f"datetime64[us, {zone}]"})


def write_mqsc(tables, folder):
    folder.mkdir()
    for qmgr in tables["queue_managers"].qmgr:
        lines = [f"* Queue manager name: {qmgr}"]
        for row in tables["cluster_channels"].query("qmgr == @qmgr").itertuples():
            attributes = f"CHLTYPE(CLUSRCVR) CLUSTER({row.cluster}) CLWLWGHT({row.clwlwght})"
            lines.append(f"DEFINE CHANNEL({row.channel}) {attributes}")
        for row in tables["queues"].query("qmgr == @qmgr").itertuples():
            target = f"TARGET({row.target})" if row.target else ""
            attributes = f"CLUSTER({row.cluster}) PUT({row.put}) DEFBIND(NOTFIXED) {target}"
            lines.append(f"DEFINE {row.qtype}({row.queue}) {attributes}")
        (folder / f"{qmgr}.mqsc").write_text("\n".join(lines) + "\n")
    (channel,) = tables["channel_status"].channel
    (folder / "GW.status").write_text(
        "Starting MQSC for queue manager GW.\nAMQ8417I: Display Channel Status details.\n"
        f"   CHANNEL({channel}) CHLTYPE(CLUSSDR) RQMNAME( ) STATUS(RETRYING)\n"
    )
    captured = datetime.fromisoformat(CAPTURED).timestamp()
    for file in folder.iterdir():
        os.utime(file, (captured, captured))
    return folder


def reworded(cells, rng):
    return cells.map(lambda word: rng.choice(WORDS.get(word, [word])), na_action="ignore")


def in_form(rows, form, path, spark, rng):
    """Return some rows as a DataFrame, or else the path that they were written to."""
    if form == "pandas":
        return rows
    if form == "delta":
        write_deltalake(path, rows)
        return path
    if form == "csv":
        rows.to_csv(f"{path}.csv", sep=rng.choice(",;\t"), index=False)
        return f"{path}.csv"
    rows.to_parquet(f"{path}.parquet")
    # Unlike `createDataFrame`, this keeps a time without a zone as TIMESTAMP_NTZ.
    return spark.read.parquet(f"{path}.parquet") if form == "spark" else f"{path}.parquet"


def export_topology(world, form, folder, spark, rng):
    """Return the source and options. Tables have other words and labels, and each row twice."""
    if form == "mqsc":
        return write_mqsc(world.tables, folder), {}
    folder.mkdir()
    tables = {}
    for name, rows in world.tables.items():
        twice = reworded(pd.concat([rows, rows], ignore_index=True).astype(str), rng)
        labelled = twice.rename(columns=TOPOLOGY_LABELS).assign(etl_run="7")
        tables[name] = in_form(labelled, form, folder / name, spark, rng)
    source = tables if form in ("pandas", "spark") else folder
    return source, {"topology_fields": TOPOLOGY_FIELDS, "ignore_columns": "etl_*"}


def export_puts(world, case, path, spark, rng):
    rows = world.rows.assign(
        put_time=TIME_FORMS[case.time_form](world.rows.put_time),
        qmgr=world.rows.qmgr.map(rng.choice(["{}", "'{}'", "{} "]).format),
        object_name=reworded(world.rows.object_name, rng),
        object_qmgr=world.rows.object_qmgr.fillna(rng.choice(["", "NULL"])),
        message_id=rng.choice(["", "ID:"]) + world.rows.message_id,
        bind=reworded(world.rows.bind, rng),
    )
    labels = {column: rng.choice(names) for column, names in PUT_LABELS.items()}
    return in_form(rows.rename(columns=labels), case.puts_form, path, spark, rng)


def compared(hops):
    return sorted(tuple(map(str, row)) for row in hops.selectExpr(*COMPARED).collect())


@pytest.fixture(scope="module")
def expected_routes(spark, tmp_path_factory):
    """Route each put once, with clwl's own names and types, under the MQSC files."""

    @cache
    def routes(number):
        world = random_world(number)
        folder = write_mqsc(world.tables, tmp_path_factory.mktemp("expected") / "mqsc")
        puts = world.puts.drop(columns=["operation", "message_id"])
        routed = cw.route(puts, cw.topology(folder, spark=spark))
        hops = routed.toPandas()
        balanced = hops.query("at_qmgr == 'GW' and object_qmgr == '' and reason == 0")
        assert set(balanced.dest_qmgr) == set(HOSTS) - set(world.avoided)
        assert set(balanced.qmgr) == {"APP", "GW"}
        return compared(routed)

    return routes


def run(entrance, lake, topology, options, puts, zone, **loading):
    """Pass the input through an entrance, and return the hops."""
    if entrance == "route":
        names = {"topology_fields": "fields"}
        options = {names.get(name, name): value for name, value in options.items()}
        routed = cw.route(
            puts, cw.topology(topology, spark=lake.tables.spark, **options), time_zone=zone
        )
        return routed.where("error IS NULL")
    start = {"valid_from": CAPTURED} if options else {}
    if entrance == "daily":
        lake.daily(topology, puts, time_zone=zone, **start, **options, **loading)
        return lake.table("hops")
    lake.init(time_zone=zone)
    lake.ingest(topology, "captured", valid_from=CAPTURED, **options)
    load = lake.load_frame if hasattr(puts, "columns") else lake.load
    load(puts, **loading)
    lake.route()
    return lake.table("hops")


@pytest.mark.parametrize("case", [*rotating_cases(CASES // 5)], ids=str)
def test_every_form_and_entrance_gives_the_same_routes(
    spark, tmp_path, monkeypatch, expected_routes, case
):
    rng = random.Random(f"{SEED} {case}")
    estate = case.number // len(TOPOLOGY_FORMS)
    world = random_world(estate)
    if rng.random() < 0.5:  # A larger DataFrame stays on the executors.
        monkeypatch.setattr(catalog_tables, "SAMPLE_ROWS", 20)
    topology, options = export_topology(world, case.topology_form, tmp_path / "mq", spark, rng)
    puts = export_puts(world, case, tmp_path / "puts", spark, rng)
    feed = {"feed": "orders", "period": DAY} if (case.number + SEED) % 2 else {}

    with cw.lake(tmp_path / "lake", spark=spark, create=True) as lake:
        hops = run(case.entrance, lake, topology, options, puts, world.zone, **feed)
        assert compared(hops) == expected_routes(estate)


DAMAGES = {"no zone": "time zone", "unused column": "etl_run", "invalid value": "SOMETIMES"}


@pytest.mark.parametrize("case", [*rotating_cases(CASES // 10)], ids=str)
@pytest.mark.parametrize("damage", DAMAGES)
def test_every_form_and_entrance_refuses_the_same_damage(spark, tmp_path, damage, case):
    rng = random.Random(f"{SEED} {case}")
    world = random_world(0)
    if damage == "invalid value":
        queues = world.tables["queues"].replace("NOTFIXED", "SOMETIMES")
        world = world._replace(tables=world.tables | {"queues": queues})
    form = TABLE_FORMS[(case.number + SEED + len(damage)) % len(TABLE_FORMS)]
    topology, options = export_topology(world, form, tmp_path / "mq", spark, rng)
    if damage == "unused column":
        del options["ignore_columns"]
    local = case._replace(time_form=rng.choice(["local", "local text"]))
    puts = export_puts(world, local, tmp_path / "puts", spark, rng)
    zone = None if damage == "no zone" else world.zone

    with cw.lake(tmp_path / "lake", spark=spark, create=True) as lake:
        with pytest.raises(cw.InputError, match=DAMAGES[damage]):
            run(case.entrance, lake, topology, options, puts, zone)
        assert not lake.tables.in_memory("messages").num_rows


@pytest.mark.spark
@pytest.mark.slow
def test_a_catalog_gives_the_same_routes_for_a_feed_and_a_stated_load(
    spark, tmp_path, monkeypatch, expected_routes
):
    monkeypatch.setattr(catalog_tables, "SAMPLE_ROWS", 20)
    rng = random.Random(SEED)
    world = random_world(0)
    topology, options = export_topology(world, "spark", tmp_path / "mq", spark, rng)
    case = Case(0, "daily", "spark", "spark", "offset")
    puts = export_puts(world, case, tmp_path / "puts", spark, rng)
    settings = {"checkpoints": str(tmp_path / "checkpoints")}
    with (
        temporary_schema(spark, "entrances", tmp_path / "tables") as schema,
        cw.lake(catalog=schema, spark=spark, create=True, settings=settings) as lake,
    ):
        for entrance in ("route", "daily"):
            hops = run(entrance, lake, topology, options, puts, world.zone, feed="shop", period=DAY)
            assert compared(hops) == expected_routes(0)

        # A second application has the same rows without IDs, and a third has its own and a copy.
        tidy = world.puts[["qmgr", "put_time", "object_name"]][:30]
        tidy = tidy.assign(put_time=TIME_FORMS["offset"](tidy.put_time))
        with pytest.raises(cw.InputError, match="keep_repeated"):
            lake.load_frame(spark.createDataFrame(tidy))
        third = tidy.assign(message_id=[f"AB{number % 29:02}" for number in range(30)])
        third = pd.concat([third, third[:1]]).assign(qmgr="H1")
        assert lake.load_frame(spark.createDataFrame(third)).messages == len(tidy)
        stated = lake.load_frame(spark.createDataFrame(tidy), keep_repeated=True)
        assert stated.messages == len(tidy)
        times = lake.table("messages").where("qmgr = 'H1'").toArrow()["put_time"].to_pylist()
        assert sorted(times) == list(world.puts.put_time[:30])
