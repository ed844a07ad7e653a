"""A result that depends on the host of a handle is in doubt, unless MQ has recorded that host."""

import pandas as pd
import pytest

import clwl_spark as cw
from clwl_spark.errors import GateError, LakeStateError, UsageError
from clwl_spark.lakehouse.choices.history import History
from clwl_spark.routing.planning.plans import RuleSet

pytestmark = [pytest.mark.full, pytest.mark.slow]

START = "2026-12-07T00:00:00Z"
FAILURE = "2026-12-07T10:00:00Z"
RECOVERY = "2026-12-07T11:00:00Z"
HOSTS = ("H1", "H2")


def estate(at, senders, down=(), queues=None):
    """Return the rows at one time. `down` are the senders whose channel to H1 is retrying."""
    queues = queues or [queue(host, "ORDERS") for host in HOSTS]
    names = [*senders, *HOSTS]
    status = [
        {
            "qmgr": sender,
            "remote_qmgr": host,
            "channel": f"SALES.{host}",
            "chltype": "CLUSSDR",
            "status": "RETRYING" if sender in down and host == "H1" else "RUNNING",
        }
        for sender in senders
        for host in HOSTS
    ]
    tables = {
        "queue_managers": [{"qmgr": name} for name in names],
        "cluster_channels": [
            {"qmgr": x, "channel": f"SALES.{x}", "cluster": "SALES"} for x in names
        ],
        "queues": queues,
        "channel_status": status,
    }
    return {name: pd.DataFrame(rows).assign(at=at) for name, rows in tables.items()}


def queue(host, name, **attributes):
    row = {"qmgr": host, "queue": name, "cluster": "SALES", "qtype": "QLOCAL", "defbind": "OPEN"}
    return row | {"put_enabled": True} | attributes


def history(*estates):
    return {name: pd.concat([tables[name] for tables in estates]) for name in estates[0]}


def puts(qmgr="APP", name="ORDERS", start="2026-12-07T08:00Z", count=100, **columns):
    times = pd.date_range(start, periods=count, freq="5min")
    return pd.DataFrame({"qmgr": qmgr, "object_name": name, "put_time": times, **columns})


def outage():
    return history(estate(START, ["APP"]), estate(FAILURE, ["APP"], down=["APP"]))


def daily(lake, tables, records, day="2026-12-07"):
    as_of = "at" if tables else None
    return lake.daily(tables, records, as_of=as_of, time_zone="UTC", feed="orders", period=day)


def in_doubt(lake, kind="UNSTATED_HANDLES"):
    rows = lake.sql("SELECT * FROM doubts").collect()
    return {(row.qmgr, row.subject): row.size for row in rows if row.kind == kind}


def test_only_puts_that_a_kept_handle_would_strand_are_in_doubt(spark, tmp_path):
    def queues(has_failed):
        unchanged = ("ORDERS", "NOT.FIXED", "WITH.ID", "LATER", "EARLIER", "EXPLICIT")
        return [
            *(queue(host, name) for host in HOSTS for name in unchanged),
            *(queue(host, name, defbind="NOTFIXED") for host in HOSTS for name in ("FREE", "TIED")),
            *(queue("H2", name) for name in ("SOLE", "DISABLED", "DELETED", "DEMOTED")),
            queue("H1", "DISABLED", put_enabled=not has_failed),
            *([] if has_failed else [queue("H1", "DELETED")]),
            queue("H1", "DEMOTED") | {"clwlprty": 0 if has_failed else 1},
            queue("UP", "LOCAL", put_enabled=not has_failed),
            queue("H2", "LOCAL"),
            queue("H1", "SPARE", clwlprty=0),
            queue("H2", "SPARE", clwlprty=1),
        ]

    senders = ["DOWN", "UP", "BRIEF", "STANDING"]
    tables = history(
        estate(START, senders, ["STANDING"], queues(False)),
        estate(FAILURE, senders, ["STANDING", "DOWN", "BRIEF"], queues(True)),
        estate(RECOVERY, senders, ["STANDING", "DOWN"], queues(True)),
    )
    records = [
        *(puts(sender) for sender in senders),
        *(puts("DOWN", name) for name in ("SOLE", "FREE")),
        *(puts("UP", name) for name in ("DISABLED", "DELETED", "DEMOTED", "LOCAL")),
        puts("STANDING", "SPARE"),
        puts("DOWN", "NOT.FIXED", bind="NOT_FIXED"),
        puts("DOWN", "TIED", bind="ON_OPEN"),
        puts("DOWN", "WITH.ID", open_id=range(100)),
        puts("DOWN", "LATER", "2026-12-07T12:00Z"),
        puts("DOWN", "EARLIER", count=10),
    ]
    with cw.lake(tmp_path / "lake", create=True, spark=spark) as lake:
        daily(lake, tables, pd.concat(records).astype({"open_id": "Int64"}))
        assert in_doubt(lake) == {
            ("STANDING", "ORDERS"): 100,
            ("DOWN", "ORDERS"): 76,
            ("DOWN", "TIED"): 76,
            ("DOWN", "LATER"): 100,
            ("UP", "DISABLED"): 76,
            ("UP", "DELETED"): 76,
            ("UP", "LOCAL"): 76,
        }


def test_a_gateway_that_loses_a_host_is_in_doubt_if_its_handle_is_older(spark, tmp_path):
    def queues(*gateways):
        rows = [queue(host, "ORDERS") for host in HOSTS]
        for name in gateways:
            rows.append(queue(name, f"VIA.{name}", qtype="QREMOTE", rname="ORDERS", rqmname="ANY"))
            rows.append(queue(name, "ANY", qtype="QREMOTE", cluster="", rname="", rqmname=""))
        return rows

    gateways = ["EARLY", "LATE", "WELL"]
    senders = ["APP", *gateways]
    tables = history(
        estate(START, senders, [], queues(*gateways)),
        estate(FAILURE, senders, ["EARLY", "LATE"], queues(*gateways)),
    )
    records = [
        # This put takes the gateway's first choice, so that the channel's handle is bound to H2.
        puts("EARLY", start="2026-12-07T07:00Z", count=1, bind="NOT_FIXED"),
        puts(name="VIA.EARLY"),
        puts(name="VIA.LATE", start="2026-12-07T12:00Z"),
        puts(name="VIA.WELL"),
    ]
    with cw.lake(tmp_path / "lake", create=True, spark=spark) as lake:
        assert daily(lake, tables, pd.concat(records)).verdict == "unknown"
        assert in_doubt(lake, "UNKNOWN_CHOICE") == {("APP", "VIA.EARLY"): 76}


def test_a_channel_can_have_an_older_handle_than_the_draw_gives_it(spark, tmp_path):
    """Each case exists once for each start of its rotation, so that the draw is lucky in one."""
    pairs = {name: [f"{name}.1", f"{name}.2"] for name in ("MANY1", "MANY2", "ONE1", "ONE2")}
    single = {name: [name] for name in ("CUT0", "CUT1", "CUT2")}
    gateways = pairs | single | {"WELL": ["WELL.1", "WELL.2"]}
    senders = ["APP", "H3", *(qmgr for qmgrs in gateways.values() for qmgr in qmgrs)]
    down = [*single, *(f"{name}.{name[-1]}" for name in pairs)]

    def queues(*hosts_of_cut):
        rows = [queue(host, "ORDERS") for host in HOSTS]
        rows += [queue(host, "CUT") for host in hosts_of_cut]
        for name, qmgrs in gateways.items():
            remote = {"rname": "CUT" if name in single else "ORDERS", "rqmname": "ANY"}
            for qmgr in qmgrs:
                rows.append(queue(qmgr, f"VIA.{name}", qtype="QREMOTE", **remote))
                rows.append(queue(qmgr, "ANY", qtype="QREMOTE", cluster="", rname="", rqmname=""))
        return rows

    # A channel on the deleted instance opens the queue again, but one on H1 stays there.
    tables = history(
        estate(START, senders, [], queues("H1", "H2", "H3")),
        estate(FAILURE, senders, down, queues("H1", "H3")),
    )
    records = [
        *(puts(name, "CUT", count=int(name[-1])) for name in ("CUT1", "CUT2")),
        *(
            puts("APP", f"VIA.{name}", "2026-12-07T09:57Z", 2 if "ONE" in name else 20)
            for name in gateways
        ),
    ]
    with cw.lake(tmp_path / "lake", create=True, spark=spark) as lake:
        assert daily(lake, tables, pd.concat(records).assign(bind="NOT_FIXED")).verdict == "unknown"
        names = {name for _, name in in_doubt(lake, "UNKNOWN_CHOICE")}
    assert names == {f"VIA.{name}" for name in pairs | single}


@pytest.mark.parametrize(("stated", "verdict"), [("shared", "unknown"), ("own", "ok")])
def test_the_setting_settles_what_is_unstated_and_is_remembered(spark, tmp_path, stated, verdict):
    place = tmp_path / "lake"
    with cw.lake(place, create=True, spark=spark) as lake:
        assert daily(lake, outage(), puts()).verdict == "unknown"
    with cw.lake(place, spark=spark, settings={"null_open_id": stated}) as lake:
        assert daily(lake, outage(), puts()).verdict == verdict
        assert not in_doubt(lake)
    with cw.lake(place, spark=spark) as lake:
        assert daily(lake, (), puts(start="2026-12-08T08:00Z"), "2026-12-08").verdict == verdict
    other = "own" if stated == "shared" else "shared"
    with (
        cw.lake(place, spark=spark, settings={"null_open_id": other}) as lake,
        pytest.raises(LakeStateError, match="null_open_id"),
    ):
        lake.route()


@pytest.mark.core
def test_a_stated_handle_is_in_doubt_whichever_host_the_draw_has_given_it(spark, tmp_path):
    senders = ["FIRST", "SECOND", "SHOWN", "REOPENED", "GROUP", "WELL"]
    tables = history(estate(START, senders), estate(FAILURE, senders, down=senders[:-1]))
    records = [
        *(puts(sender, open_id=1) for sender in ("FIRST", "SECOND", "WELL")),
        puts("SECOND", start="2026-12-07T07:00Z", count=1, bind="NOT_FIXED"),
        puts("SHOWN", count=1, open_id=1, recorded_route="SHOWN>H2"),
        puts("SHOWN", start="2026-12-07T09:00Z", open_id=1),
        puts("REOPENED", open_id=[1] * 24 + [2] * 76),
        puts("GROUP", bind="ON_GROUP", group_id=b"1" * 24),
    ]
    with cw.lake(tmp_path / "lake", create=True, spark=spark) as lake:
        result = daily(lake, tables, pd.concat(records).astype({"open_id": "Int64"}))
        assert result.verdict == "unknown"
        assert result.to_json()["progress"]["waiting"] > 0
        stuck = {(sender, "ORDERS"): 76 for sender in ("FIRST", "SECOND", "GROUP")}
        assert in_doubt(lake, "UNKNOWN_CHOICE") == stuck


@pytest.mark.parametrize(
    ("handles", "verdict"),
    [pytest.param([1, 2], "harm", marks=pytest.mark.core), ([1, 1], "unknown")],
)
def test_handles_that_are_opened_in_turn_cannot_all_avoid_a_host(spark, tmp_path, handles, verdict):
    with cw.lake(tmp_path / "lake", create=True, spark=spark) as lake:
        assert daily(lake, outage(), puts(open_id=handles * 50)).verdict == verdict


def test_a_handle_has_the_hosts_of_its_open_on_an_earlier_day(spark, tmp_path):
    senders = ["BEFORE", "AFTER"]
    tables = history(estate(START, senders), estate(FAILURE, senders, down=senders))
    first_day = [
        puts("BEFORE", count=1, open_id=1),
        puts("AFTER", start="2026-12-07T12:00Z", count=1, open_id=1),
    ]
    with cw.lake(tmp_path / "lake", create=True, spark=spark) as lake:
        assert daily(lake, tables, pd.concat(first_day)).verdict == "ok"
        later = [puts(sender, start="2026-12-20T08:00Z", open_id=1) for sender in senders]
        daily(lake, (), pd.concat(later), "2026-12-20")
        assert in_doubt(lake, "UNKNOWN_CHOICE") == {("BEFORE", "ORDERS"): 100}


@pytest.mark.parametrize("stated", ["", "shared"])
def test_a_handle_keeps_the_earlier_target_of_its_alias(spark, tmp_path, stated):
    senders = ["ID", "BARE", "LATER"]

    def queues(target, *, is_old_usable):
        rows = [queue(host, name) for host in HOSTS for name in ("OLD", "NEW")]
        rows[2]["put_enabled"] = is_old_usable
        aliases = [queue(name, "ORDERS", qtype="QALIAS", cluster="") for name in senders]
        return [*rows, *(alias | {"target": target} for alias in aliases)]

    tables = history(
        estate(START, senders, queues=queues("OLD", is_old_usable=True)),
        estate(FAILURE, senders, queues=queues("NEW", is_old_usable=False)),
    )
    records = [puts("ID", open_id=1), puts("BARE"), puts("LATER", start="2026-12-07T12:00Z")]
    settings = {"null_open_id": stated}
    with cw.lake(tmp_path / "lake", create=True, spark=spark, settings=settings) as lake:
        result = daily(lake, tables, pd.concat(records).astype({"open_id": "Int64"}))
        assert not result.to_json()["failures"]
        assert in_doubt(lake) | in_doubt(lake, "UNKNOWN_CHOICE") == {
            ("ID", "ORDERS"): 76,
            ("BARE", "ORDERS"): 76,
            ("LATER", "ORDERS"): 100,
        }


@pytest.mark.parametrize("stated", ["", "shared"])
def test_a_handle_stays_on_a_deleted_instance_until_something_shows_that_it_left(
    spark, tmp_path, stated
):
    # The second of each pair has taken a turn before, so that the draw is lucky in only one.
    kept = ["ID1", "ID2", "NONE1", "NONE2"]
    senders = [*kept, "REOPENED", "SHOWN", "NEW", "FREE"]
    tables = history(
        estate(START, senders), estate(FAILURE, senders, queues=[queue("H2", "ORDERS")])
    )

    def day(start, handle, without=()):
        options = {"ID1": {"open_id": 1}, "ID2": {"open_id": 1}, "FREE": {"bind": "NOT_FIXED"}}
        options["REOPENED"] = {"open_id": handle}
        names = [name for name in senders if name not in without]
        return [puts(name, start=start, count=10, **options.get(name, {})) for name in names]

    early = {"start": "2026-12-07T07:00Z", "count": 1, "bind": "NOT_FIXED"}
    first_day = [
        *(puts(name, **early) for name in ("ID2", "NONE2")),
        *day("2026-12-07T08:00Z", 1, without=["NEW"]),
        puts("SHOWN", start="2026-12-07T12:00Z", count=1, recorded_route="SHOWN>H2"),
    ]
    settings = {"null_open_id": stated}
    with cw.lake(tmp_path / "lake", create=True, spark=spark, settings=settings) as lake:
        daily(lake, tables, pd.concat(first_day).astype({"open_id": "Int64"}))
        later = pd.concat(day("2027-01-04T08:00Z", 2)).astype({"open_id": "Int64"})
        result = daily(lake, (), later, "2027-01-04").to_json()
    # NEW has not put before, but can have opened the queue a month ago.
    kinds = ("UNKNOWN_CHOICE", "UNSTATED_HANDLES")
    doubts = [doubt for doubt in result["doubts"] if doubt["kind"] in kinds]
    assert sorted(doubt["qmgr"] for doubt in doubts if doubt["since"] > "2027") == sorted(
        [*kept, "NEW"]
    )
    assert result["verdict"] == "unknown"


def test_equal_polls_are_planned_once_and_hide_no_outage(spark, tmp_path):
    hours = [f"2026-12-07T{hour:02}:00:00Z" for hour in range(7, 13)]
    tables = history(*(estate(at, ["APP"], down=["APP"] * (at >= FAILURE)) for at in hours))
    with cw.lake(tmp_path / "lake", create=True, spark=spark) as lake:
        daily(lake, tables, puts(count=60, open_id=1))
        assert in_doubt(lake, "UNKNOWN_CHOICE") == {("APP", "ORDERS"): 36}
        snapshots = History(lake.tables, RuleSet())
        assert len(set(map(snapshots.original, snapshots.periods))) == 2


def test_an_accepted_fault_raises_no_doubt_about_the_handle(spark, tmp_path):
    unreadable = [queue("H1", "ORDERS", qget="DISABLED"), queue("H2", "ORDERS", qget="ENABLED")]
    tables = estate(START, ["APP"], queues=unreadable)
    with cw.lake(tmp_path / "lake", create=True, spark=spark) as lake:
        (failure,) = daily(lake, tables, puts(open_id=1)).to_json()["failures"]
        records = puts(start="2026-12-08T08:00Z", open_id=2)
        job = {"feed": "orders", "period": "2026-12-08"}
        assert lake.daily((), records, **job).verdict == "unknown"
        assert lake.daily((), records, accept=[failure["key"]], **job).verdict == "ok"


@pytest.mark.core
def test_a_check_fails_when_the_job_would(spark):
    tables = {name: x.drop(columns="at") for name, x in estate(START, ["APP"]).items()}
    topology = cw.topology(tables, spark=spark)
    hops = cw.route(puts(name="ORDRES"), topology)
    with pytest.raises(GateError, match="HARM"):
        cw.check(hops, topology).raise_if_failed()
    assert cw.check(hops, topology, fail_on="never").raise_if_failed().verdict == "harm"
    with pytest.raises(UsageError, match="fail_on"):
        cw.check(hops, topology, fail_on="ok")


def test_an_outage_keeps_the_doubt_for_as_long_as_it_lasts(spark, tmp_path):
    with cw.lake(tmp_path / "lake", create=True, spark=spark) as lake:
        daily(lake, outage(), puts(count=10))
        for day in ("2026-12-08", "2026-12-15"):
            result = daily(lake, (), puts(start=f"{day}T08:00Z"), day)
            kinds = [doubt["kind"] for doubt in result.to_json()["doubts"]]
            assert "UNSTATED_HANDLES" in kinds


@pytest.mark.parametrize(
    ("columns", "options", "verdict"),
    [
        ({}, {}, "unknown"),
        ({"bind": "NOT_FIXED"}, {}, "ok"),
        ({}, {"null_open_id": "own"}, "ok"),
        ({}, {"null_open_id": "shared"}, "unknown"),
    ],
)
def test_a_batch_without_a_lake_has_the_doubt_too(spark, columns, options, verdict):
    tables = {name: x.drop(columns="at") for name, x in estate(START, ["APP"], ["APP"]).items()}
    topology = cw.topology(tables, spark=spark)
    hops = cw.route(puts(**columns), topology, **options)
    assert cw.check(hops, topology, messages=puts(**columns), **options).verdict == verdict


def test_a_stated_handle_is_still_bound_after_a_weekend_and_after_a_month(spark, tmp_path):
    with cw.lake(tmp_path / "lake", create=True, spark=spark) as lake:
        daily(lake, estate(START, ["APP"]), puts(count=1, open_id=1))
        for day, open_id in (("2026-12-10", 1), ("2026-12-30", 2), ("2027-01-04", 1)):
            daily(lake, (), puts(start=f"{day}T08:00Z", count=1, open_id=open_id), day)
        bound = lake.sql("SELECT bound FROM outcomes ORDER BY put_time").collect()
        assert [row.bound for row in bound] == [False, True, False, True]
