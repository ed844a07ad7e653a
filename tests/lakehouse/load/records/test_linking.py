"""Each recorded message counts once, however many queue managers record it, in any order."""

import re
import shutil
from collections import Counter
from datetime import UTC, datetime, timedelta

import pyarrow as pa
import pytest
from support.kills.writes import killed_before, killed_copies
from support.mq_output.recorded_week import Tracer

import clwl_spark as cw
from clwl_spark.lakehouse.load.linking.matching import link_puts
from clwl_spark.tables import SIGHTINGS

START = datetime(2026, 9, 14, 23, 59, 50, tzinfo=UTC)
DAY = 86_400


def linked(*puts):
    """Link puts such as "0 A Q>B:R ctx". `*B` is a channel's put. Return the origins' indices."""
    rows = []
    for put in puts:
        second, qmgr, route, *context = put.split()
        name, dest, resolved = [*route.replace(">", ":").split(":"), None, None][:3]
        rows.append({
            "put_time": START + timedelta(seconds=int(second)), "qmgr": qmgr.lstrip("*"),
            "inbound_channel": "" if "*" in qmgr else None, "object_name": name, "message_id": b"1",
            "recorded_qmgr": dest, "recorded_object": resolved or name,
            "recorded_context": next(iter(context), None),
        })  # fmt: skip
    index = {(x["qmgr"], x["put_time"]): at for at, x in enumerate(rows)}
    found = link_puts(pa.Table.from_pylist(rows, SIGHTINGS.arrow(SIGHTINGS.names)), 0).to_pylist()
    origins = (
        f"{index.get((x['origin_qmgr'], x['origin_time']), '-')}{'?' * x['ambiguous']}"
        for x in found
    )
    return " ".join(origins)


CASES = {
    "clocks run backwards over midnight": (["12 A Q>G", "11 *G Q>H:R", "9 *H R>H"], "- 0 0"),
    "a gateway passes it through": (["2 A Q>H", "11 *G Q>H", "1 *H Q>H"], "- 0 0"),
    "the sender is not recorded": (["1 *G Q>H", "2 *H Q>H"], "- 0"),
    "the gateway is not recorded": (["1 A Q>G 7", "2 *H R>H 7"], "- 0"),
    "only the ID connects them": (["1 A Q>G", "2 *H R>H"], "- 0?"),
    "a server passes the ID on": (["1 A Q>G 7", "2 *H R>H 8"], "- -"),
    "the sender has a table of puts": (["1 A Q", "2 *H R>H 8"], "- 0"),
    "a trace and a span": (["1 A Q>G 7", "2 *H R>H a/"], "- 0?"),
    "the reply has the request's ID": (["1 A Q>H", "2 *H Q>H", "3 H R>A", "0 *A R>A"], "- 0 - 2"),
    "and its server is not recorded": (["1 A Q>H", "2 *A R>A"], "- -"),
    "and its requester is not recorded": (["1 *G Q>H", "2 *H Q>H", "3 H R>A"], "-? 0 -"),
    "a dead letter": (["1 A Q>H", "2 *H DLQ>H"], "- 0"),
    "a reallocation after days": (["1 A Q>H", f"{3 * DAY} *I Q>I"], "- 0"),
    "too late": (["1 A Q>H", f"{15 * DAY} *H Q>H"], "- -"),
    "the longest transit": (["1 A Q>H", f"{14 * DAY + 1} *H Q>H"], "- 0"),
    "the greatest clock difference": (["301 A Q>H", "1 *H Q>H"], "- 0"),
    "too early": (["400 A Q>H", "1 *H Q>H"], "- -"),
    "a local put never leaves": (["1 A Q>A", "2 *H Q>H"], "- -"),
    "one ID twice": (["1 A Q>H", "2 A Q>H", "3 *H Q>H", "4 *H Q>H"], "- - 0? 1?"),
    "contexts settle it": (["1 A Q>H 7", "2 B Q>H 8", "3 *H Q>H 8", "4 *H Q>H 7"], "- - 1 0"),
    "the host's trace starts later": (["1 A Q>H", "900 A Q>H", "901 *H Q>H"], "- - 1"),
    "more arrive than were put": (["1 A Q>H", "2 *H Q>H", "3 *H Q>H"], "- 0 -?"),
    "a loop": (["1 A Q>G", "2 *G Q>A", "3 *A Q>G", "4 *G Q>A"], "- 0? 0? 0?"),
    "a loop without its sender": (["1 *G Q>A", "2 *A Q>G"], "1 -?"),
    "a loop whose sender's clock is ahead": (["1 *G Q>A", "2 *A Q>G", "3 B Q>G"], "2? 2? -"),
}


@pytest.mark.parametrize(("puts", "origins"), CASES.values(), ids=CASES)
def test_each_sighting_is_linked_to_its_expected_origin(puts, origins):
    assert linked(*puts) == origins


def call(number, qmgr, dest, **more):
    time = START + timedelta(seconds=number)
    return {
        "number": number, "qmgr": qmgr, "put_time": time, "first_time": time, "reason": 0,
        "object_type": "QUEUE", "object_name": "Q", "object_qmgr": "", "dest_qmgr": dest,
        "dest_object": "Q", "xmitq": None if dest == qmgr else "XMIT", "application": "till",
        "open_id": 1, "bind": "NOT_FIXED", "message_id": (1 + number % 3).to_bytes(24), "type": 8,
        "group_id": None, "persistent": True, **more,
    }  # fmt: skip


def write_files(folder, layout):
    """Record 20 messages from A over G to H, in two files for each queue manager."""
    tracer, files = Tracer(), {}
    for qmgr, dest, sender in ("AG-", "GHA", "HHG"):
        more = {} if qmgr == "A" else {"inbound": f"TO.{qmgr}", "sender": sender, "via": "CLUSTER"}
        for half in (0, 1):
            calls = [call(10 * half + x, qmgr, dest, **more) for x in range(10)]
            files[f"{qmgr}{half}"] = folder / f"{qmgr}{half}.txt"
            files[f"{qmgr}{half}"].write_text(tracer.text(calls, layout))
    return files


def write_table(folder, lake):
    """Write a lake's messages as a CSV file, without what MQ recorded about them."""
    rows, table = lake.in_memory("messages").to_pylist(), folder / "puts.csv"
    lines = (f"A,{x['put_time'].isoformat()},Q,{x['message_id'].hex()}\n" for x in rows)
    table.write_text("qmgr,put_time,object_name,message_id\n" + "".join(lines))
    return table


def contents(lake):
    tables = (lake.in_memory(x) for x in ("messages", "sightings", "observed_routes"))
    return Counter(
        str(y | {"put_seq": y.get("put_seq") is None}) for x in tables for y in x.to_pylist()
    )


def routes(lake):
    return Counter(lake.in_memory("messages")["recorded_route"].to_pylist())


def write_estate(folder, more=""):
    (folder / "in").mkdir()
    for qmgr in "AGH":
        channel = f"DEFINE CHANNEL(TO.{qmgr}) CHLTYPE(CLUSRCVR) CONNAME('{qmgr}') CLUSTER(C)\n"
        queue = "DEFINE QLOCAL(Q) CLUSTER(C)\nDEFINE QLOCAL(R)\n" * (qmgr != "A")
        (folder / f"in/{qmgr}.mqsc").write_text(channel + queue + more)
    return folder / "in"


@pytest.mark.core
def test_a_repeated_sighting_is_stored_once_and_survives_an_unload(spark, lake, load, tmp_path):
    files, both = write_files(tmp_path, "amqsevt"), tmp_path / "both.txt"
    both.write_text(files["G1"].read_text() + files["G0"].read_text())
    load(files["A0"], files["G0"])
    assert load(both)["repeated"] == 10
    with cw.lake(lake.root, spark=spark) as opened:
        opened.unload(files["G0"])
        assert (routes(lake), lake.count("sightings")) == ({"A>G G>H": 10, "G>H": 10}, 20)
        opened.unload(both)
        assert (routes(lake), lake.count("sightings")) == ({"A>G": 10}, 0)


@pytest.mark.full
@pytest.mark.slow
def test_an_interrupted_load_is_completed(spark, lake, load, tmp_path):
    files = write_files(tmp_path, "spans")
    load(files["H0"], files["H1"])
    later = [files[name] for name in ("A0", "G0", "G1")]
    for table in ("observed_routes", "sightings", "messages"):
        with cw.lake(shutil.copytree(lake.root, tmp_path / table), spark=spark) as copy:
            with killed_before(table) as kill:
                copy.load(later)
            assert kill.happened
            copy.load(later)
            assert routes(copy.tables) == {"A>G G>H": 10, "G>H": 10}
            assert copy.tables.count("sightings") == 40


@pytest.mark.full
@pytest.mark.slow
def test_a_recorded_failure_prevents_an_all_clear_only_on_its_own_day(spark, tmp_path):
    estate = write_estate(tmp_path, "DEFINE QLOCAL(DLQ)\nALTER QMGR DEADQ(DLQ)")
    dead = {"object_name": "DLQ", "dest_object": "DLQ", "inbound": "TO.H", "sender": "G"}
    days = [
        ([call(-61, "A", None, reason=2051)], "unknown"),
        ([call(DAY - 61, "H", "H", via="CLUSTER", **dead)], "unknown"),
        ([], "ok"),
    ]
    with cw.lake(tmp_path / "lake", spark=spark, create=True) as lake:
        lake.ingest(estate, "s", valid_from="2026-09-14T06:00:00Z")
        for day, (failures, verdict) in enumerate(days):
            calls = [*failures, call(day * DAY, "A", "H")]
            (file := tmp_path / f"{day}.txt").write_text(Tracer().text(calls, "amqsevt"))
            lake.load(file)
            assert lake.route(hops=8).verdict == verdict


@pytest.mark.core
@pytest.mark.parametrize("layout", ["amqsevt", "spans"])
def test_a_record_replaces_a_tables_put_in_either_order(spark, lake, load, tmp_path, layout):
    files = write_files(tmp_path, layout)
    load(files["A0"], files["G0"])
    load(table := write_table(tmp_path, lake))
    with cw.lake(tmp_path / "other", spark=spark, create=True) as other:
        other.load([table, files["G0"]])
        other.load(files["A0"])
        assert contents(other.tables) == contents(lake)
        other.unload(files["A0"])
        assert [(x.qmgr, x.open_id) for x in other.table("messages").collect()] == [
            ("A", None)
        ] * 10


@pytest.mark.core
def test_the_messages_of_one_trace_stay_apart(lake, load, tmp_path):
    calls, channel = [], {"inbound": "TO.G", "sender": "A"}
    for number, host in enumerate("HIJKLM"):  # They share three IDs, and overtake each other.
        own = {"correlation_id": f"{number // 3:048x}", "application": host}
        late = {"put_time": START + timedelta(seconds=30 - number)}
        calls += [call(number, "A", "G", **own), call(number, "G", host, **own, **channel, **late)]
    text = re.sub(r'(?<="traceId": ")\w+', "a" * 32, Tracer().text(calls, "spans"))
    (file := tmp_path / "spans.json").write_text(text)
    assert load(file)["links"]["ambiguous"] == 0
    found = [
        (x["application"], x["recorded_route"]) for x in lake.in_memory("messages").to_pylist()
    ]
    assert sorted(found) == [(x, f"A>G G>{x}") for x in "HIJKLM"]


@pytest.mark.core
def test_a_correlation_id_names_the_requester_behind_a_gateway(spark, tmp_path):
    aliases = "".join(f"DEFINE QREMOTE({x}) RQMNAME({x}) XMITQ(OUT) CLUSTER(C)\n" for x in "XY")
    ids = [f"CSQ {'Y':20}".encode("cp500"), f"AMQ {'X':20}".encode()]
    reply = {"object_name": "BACK", "dest_object": "BACK", "type": 2}
    calls = [call(at, "H", "G", correlation_id=x.hex(), **reply) for at, x in enumerate(ids)]
    (file := tmp_path / "spans.json").write_text(Tracer().text(calls, "spans"))
    with cw.lake(tmp_path / "lake", spark=spark, create=True) as lake:
        lake.ingest(write_estate(tmp_path, aliases), "s", valid_from="2026-09-14T06:00:00Z")
        lake.load(file)
        assert [x.object_qmgr for x in lake.table("messages").sort("put_seq").collect()] == [
            "Y",
            "X",
        ]


@pytest.mark.full
@pytest.mark.slow
def test_a_record_replaces_a_tables_put_despite_a_kill(spark, lake, load, tmp_path):
    files = write_files(tmp_path, "spans")
    load(files["A0"], files["G0"])
    with cw.lake(tmp_path / "other", spark=spark, create=True) as other:
        other.load([write_table(tmp_path, lake), files["G0"]])
    for copy in killed_copies(spark, tmp_path / "other", "load", files["A0"]):
        copy.load(files["A0"])
        assert contents(copy.tables) == contents(lake)


@pytest.mark.core
def test_a_late_gateway_completes_the_routes_of_stored_puts(lake, load, tmp_path):
    files = write_files(tmp_path, "amqsevt")
    links = load(files["A0"], files["H0"], files["H1"])["links"]
    assert (links["linked"], links["unlinked"], links["without_id"]) == (10, 10, 0)
    links = load(files["G0"], files["G1"])["links"]
    assert (links["linked"], links["unlinked"], links["merged"]) == (10, 10, 10)

    assert routes(lake) == {"A>G G>H": 10, "G>H": 10}
    sightings = lake.rows("sightings")
    found = Counter((row["origin_qmgr"], row["previous_qmgr"], row["qmgr"]) for row in sightings)
    assert found == dict.fromkeys([tuple("AAG"), tuple("AGH"), tuple("GGH"), (None, None, "G")], 10)
    numbered = [row for row in lake.rows("observed_routes") if row["put_seq"] is not None]
    assert Counter(row["qmgr"] for row in numbered) == {"A": 10, "G": 10}


@pytest.mark.core
@pytest.mark.parametrize("order", [(0, 1), (1, 0)])
def test_puts_get_their_mqopen_from_another_load(lake, load, tmp_path, order):
    files = write_files(tmp_path, "amqsevt")
    for half in order:
        load(files[f"A{half}"])
    messages = lake.rows("messages")
    assert [row["bind"] for row in messages] == ["NOT_FIXED"] * 20
    assert len({row["open_id"] for row in messages}) == 1


@pytest.mark.full
def test_a_put_that_leaves_its_feed_still_counts_if_a_gateway_recorded_it(lake, load, tmp_path):
    load(write_files(tmp_path, "amqsevt")["G0"])
    header = "qmgr,put_time,object_name,message_id\n"
    puts = [
        f"A,{(START + timedelta(seconds=number)).isoformat()},Q,{1 + number:048x}\n"
        for number in range(3)
    ]
    feed = (tmp_path / "feed.csv", "--feed=orders", "--period=2026-09-14", "--replace")
    for delivered in (3, 1):
        feed[0].write_text(header + "".join(puts[:delivered]))
        load(*feed)
        senders = Counter(row["qmgr"] for row in lake.rows("messages"))
        assert senders == {"A": delivered, "G": 10 - delivered}
