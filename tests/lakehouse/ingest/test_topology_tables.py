"""The daily job takes its topology from tables, each of which can be a history."""

from datetime import UTC, datetime, timedelta
from pathlib import Path

import pandas as pd
import pytest

import clwl_spark as cw
from clwl_spark import cli
from clwl_spark.cli.commands.daily import DailyOptions
from clwl_spark.errors import InputError, TopologyError, UsageError
from clwl_spark.lakehouse.job.topology import ingest_topology
from clwl_spark.lakehouse.stored_snapshots import batches
from clwl_spark.snapshots import table_history
from clwl_spark.snapshots.catalog import snapshot_catalog
from clwl_spark.snapshots.reading import as_table
from clwl_spark.tables import CONFIG_EVENTS, STATUS_EVENTS
from clwl_spark.tables.loading import AT
from clwl_spark.tables.timestamps import from_epoch_micros

pytestmark = pytest.mark.full

CLUSTERS = [
    ("SHOP", "FRONT"),
    ("HUB", "FRONT"),
    ("HUB", "BACK"),
    ("EAST", "BACK"),
    ("WEST", "BACK"),
]
DEPOTS = ("EAST", "WEST")
WEST_PUT = {0: "ENABLED", 24: "DISABLED"}
"""Hour of an export of the queues -> PUT of the queue on WEST."""
STATUSES = {0: "RUNNING", 8: "RETRYING", 10: "RUNNING", 24: "RUNNING"}
"""Hour of an export of the status -> that of the gateway's channels to both depots."""


def at(hour):
    return datetime(2026, 9, 14, tzinfo=UTC) + timedelta(hours=hour)


def queues(west_put="ENABLED"):
    rows = [
        ("HUB", "ORDERS", "FRONT", "QALIAS", "ENABLED", "ORDERS.IN"),
        ("EAST", "ORDERS.IN", "BACK", "QLOCAL", "ENABLED", None),
        ("WEST", "ORDERS.IN", "BACK", "QLOCAL", west_put, None),
    ]
    columns = ["qmgr", "queue", "cluster", "qtype", "put", "target"]
    return pd.DataFrame(rows, columns=columns).assign(defbind="NOTFIXED")


def status(state):
    rows = {"qmgr": "HUB", "remote_qmgr": DEPOTS, "chltype": "CLUSSDR", "status": state}
    return pd.DataFrame(rows).assign(channel=[f"BACK.{depot}" for depot in DEPOTS])


def history(rows_of, values_by_hour):
    captures = [rows_of(value).assign(taken=at(hour)) for hour, value in values_by_hour.items()]
    return pd.concat(captures)


def definitions():
    channels = pd.DataFrame(CLUSTERS, columns=["qmgr", "cluster"])
    return {
        "queue_managers": channels[["qmgr"]].drop_duplicates(),
        "cluster_channels": channels.assign(channel=channels.cluster + "." + channels.qmgr),
        "queues": queues(),
    }


def tables(west_put=WEST_PUT, statuses=STATUSES):
    histories = {"queues": history(queues, west_put), "channel_status": history(status, statuses)}
    return definitions() | histories


def puts():
    """Return a put every half hour on the shop, and one on the gateway itself."""
    times = pd.date_range(at(6.1), at(28), freq="30min")
    sent = pd.DataFrame({"qmgr": "SHOP", "object_name": "ORDERS", "put_time": times})
    local = sent.assign(qmgr="HUB", put_time=times + timedelta(minutes=1))
    return pd.concat([sent, local])


def write_dumps(folder):
    """Write what dmpmqcfg and runmqsc would have shown at each time of the tables."""
    for hour, state in STATUSES.items():
        day = Path(folder, f"{at(hour):%Y-%m-%dT%H%M}")
        day.mkdir(parents=True)
        own_queues = queues(WEST_PUT[hour // 24 * 24])
        for qmgr in dict(CLUSTERS):
            lines = [
                f"* Script generated on {at(hour):%Y-%m-%d   at %H.%M.%S}",
                f"* Queue manager name: {qmgr}",
            ]
            for row in own_queues[own_queues.qmgr == qmgr].itertuples():
                target = f"TARGET({row.target})" if row.qtype == "QALIAS" else ""
                attributes = f"CLUSTER({row.cluster}) PUT({row.put}) DEFBIND(NOTFIXED) {target}"
                lines.append(f"DEFINE {row.qtype}({row.queue}) {attributes}")
            for cluster in (cluster for member, cluster in CLUSTERS if member == qmgr):
                channel = f"{cluster}.{qmgr}"
                lines.append(f"DEFINE CHANNEL({channel}) CHLTYPE(CLUSRCVR) CLUSTER({cluster})")
            (day / f"{qmgr}.mqsc").write_text("\n".join([*lines, "* Script ended", ""]))
        lines = [f"* {at(hour):%FT%TZ}", "Starting MQSC for queue manager HUB."]
        for depot in DEPOTS:
            lines.append("AMQ8417I: Display Channel Status details.")
            lines.append(
                f"   CHANNEL(BACK.{depot}) CHLTYPE(CLUSSDR) RQMNAME({depot}) STATUS({state})"
            )
        (day / "HUB.status").write_text("\n".join([*lines, ""]))
    return folder


def results(lake):
    """Return the view `puts`, without the columns that name a lake's own objects."""
    rows = lake.view("puts").toPandas()
    ids = [name for name in rows if name.endswith("_id") and name != "message_id"]
    return rows.drop(columns=ids).sort_values(["qmgr", "put_time"], ignore_index=True)


def states(lake):
    """Return PUT on WEST and the status of its channel, by the hour at which a snapshot starts."""
    by_hour = {}
    for ref in snapshot_catalog(lake.tables).refs:
        values = []
        for table, column in (("queues", "put_enabled"), ("channel_status", "status")):
            rows = lake.tables.in_memory(table, "snapshot_id", [ref.snapshot_id]).to_pylist()
            values += [
                row[column] for row in rows if "WEST" in (row["qmgr"], row.get("remote_qmgr"))
            ]
        by_hour[(from_epoch_micros(ref.valid_from) - at(0)) / timedelta(hours=1)] = tuple(values)
    return by_hour


def commits(lake):
    root = Path(lake.tables.root)
    names = ("snapshots", "queues", "channel_status", "_clwl_ledger")
    return [len(list((root / name).glob("_delta_log/*.json"))) for name in names]


@pytest.fixture
def lake(spark, tmp_path):
    with cw.lake(tmp_path / "lake", spark=spark, create=True) as opened:
        yield opened


@pytest.fixture
def ingest(lake):
    """Run only the job's first step, which is much quicker than its gates."""

    def step(context, options):
        settings = options.job_settings(context)
        return ingest_topology(context, settings.captures, settings.tables).summary

    return lambda inputs, **options: lake._run(step, DailyOptions(topology_table=inputs, **options))


@pytest.mark.core
def test_a_history_of_tables_gives_the_same_puts_as_dumps(lake, spark, tmp_path):
    # The first export misses the end of the outage and the disabled queue, and is corrected.
    wrong = tables({0: "ENABLED", 24: "ENABLED"}, {0: "RUNNING", 8: "RETRYING", 24: "RUNNING"})
    lake.daily(wrong, puts(), as_of="taken").raise_if_failed()
    job = lake.daily(tables(), as_of="taken").raise_if_failed()
    assert job.restate["messages"] > 0

    with cw.lake(tmp_path / "of_dumps", spark=spark, create=True) as of_dumps:
        of_dumps.daily(write_dumps(tmp_path / "dumps"), puts(), time_zone="UTC").raise_if_failed()
        expected = results(of_dumps)
    pd.testing.assert_frame_equal(results(lake), expected)

    assert expected.has_arrived.all()
    in_outage = expected.put_time.dt.hour.between(8, 9)
    assert set(expected[in_outage].qmgr) == {"SHOP", "HUB"}
    assert ((expected.delay_seconds > 0) == in_outage).all()
    by_day = expected.groupby(expected.put_time.dt.day).final_qmgr.agg(set)
    assert by_day.to_dict() == {14: {"EAST", "WEST"}, 15: {"EAST"}}


ALL_STATES = {
    0: (True, "RUNNING"),
    8: (True, "RETRYING"),
    10: (True, "RUNNING"),
    24: (False, "RUNNING"),
}


@pytest.mark.parametrize("is_spark", [False, True])
def test_known_times_are_not_read_or_written_again(lake, ingest, spark, is_spark):
    def inputs(**changes):
        # The order of the rows does not matter.
        frames = {name: rows.sample(frac=1) for name, rows in tables(**changes).items()}
        return (
            {name: spark.createDataFrame(rows) for name, rows in frames.items()}
            if is_spark
            else frames
        )

    ingest(inputs(), as_of="taken")
    before = commits(lake)
    summary = ingest(inputs(), as_of="taken")
    assert (commits(lake), summary.rows["channel_status"], summary.notes) == (before, 0, ())

    summary = ingest(inputs(statuses=STATUSES | {8: "STOPPED"}), as_of="taken")
    assert (summary.snapshot_id, summary.earlier_snapshots) == ("2026-09-14T080000Z.r2", ())
    assert summary.rows["channel_status"] == len(DEPOTS)
    assert states(lake) == ALL_STATES | {8: (True, "STOPPED")}
    ingest(inputs(), as_of="taken")
    assert states(lake) == ALL_STATES


def test_times_can_come_in_any_order_and_need_not_stay_in_the_tables(lake, ingest):
    ingest(tables({24: "DISABLED"}, {24: "RUNNING"}), as_of="taken")
    ingest(tables({0: "DISABLED"}, {0: "RUNNING", 10: "RUNNING"}), as_of="taken")
    ingest({"channel_status": history(status, {8: "RETRYING"})}, as_of="taken")
    assert states(lake)[8] == (False, "RETRYING")
    ingest({"queues": history(queues, {0: "ENABLED"})}, as_of="taken")
    assert states(lake) == ALL_STATES


def test_another_spelling_of_the_same_content_replaces_no_snapshot(lake, ingest):
    ingest(tables(), as_of="taken")
    respelled = tables({0: "enabled ", 24: "no"})
    first_day = ["2026-09-14 02:00", "2026-09-13T23:00-01:00 ", "2026-09-14 00:00:00 UTC"]
    respelled["queues"]["taken"] = first_day + ["20260915T02"] * 3
    ingest(respelled, as_of="taken", time_zone="Europe/Paris")
    assert len(lake.snapshots()) == len(ALL_STATES)
    assert ingest(respelled, as_of="taken", time_zone="Europe/Paris").rows["queues"] == 0


def test_a_time_that_leaves_its_table_stays_until_its_snapshot_is_dropped(lake, ingest):
    ingest(tables(WEST_PUT | {5: "DISABLED"}), as_of="taken")
    (note,) = ingest(tables(), as_of="taken").notes
    assert "2026-09-14T050000Z" in note
    assert states(lake)[8] == (False, "RETRYING")
    lake.drop_snapshot("2026-09-14T050000Z")
    ingest(tables(), as_of="taken")
    assert states(lake) == ALL_STATES


def test_a_deleted_last_time_of_a_table_gets_a_note(ingest):
    ingest(tables({0: "ENABLED", 5: "DISABLED"}), as_of="taken")
    (note,) = ingest(tables({0: "ENABLED"}), as_of="taken").notes
    assert "2026-09-14T050000Z" in note


@pytest.mark.core
@pytest.mark.parametrize(
    "polled", [["RUNNING"] * 3, pytest.param(["RETRYING", "RUNNING"] * 4, marks=pytest.mark.slow)]
)
def test_a_regular_export_that_stops_is_a_doubt_and_a_log_of_changes_is_not(lake, polled):
    changes = {0: "ENABLED", 1: "DISABLED", 2: "ENABLED"}
    polls = dict(enumerate(polled))
    lake.daily(tables(changes, polls), puts()[:1].assign(put_time=at(100)), as_of="taken")
    (doubt,) = lake.view("doubts").collect()
    assert (doubt.kind, "HUB" in doubt.detail) == ("STATUS_GAP", True)

    assert lake.daily(tables(changes, {99: "RUNNING"}), as_of="taken").verdict == "ok"


def test_a_row_with_only_a_time_empties_its_table(lake, ingest):
    inputs = tables(statuses={0: "RETRYING"})
    inputs["channel_status"] = pd.concat(
        [inputs["channel_status"], pd.DataFrame({"taken": [at(3)]})]
    )
    ingest(inputs, as_of="taken")
    assert states(lake) == {0: (True, "RETRYING"), 3: (True,), 24: (False,)}


def test_no_snapshot_starts_before_every_defining_table_has_a_capture(lake, ingest):
    ingest(tables({9: "ENABLED"}), as_of="taken")
    assert states(lake) == {9: (True, "RETRYING"), 10: (True, "RUNNING")}


def test_tables_without_times_start_when_stated_or_else_now(lake, ingest):
    ingest(definitions() | {"channel_status": status("RETRYING")}, valid_from=at(0))
    ingest(definitions(), valid_from=at(5))
    ingest(definitions())
    # Tables that lack the status do not end its outage.
    assert states(lake) == {0: (True, "RETRYING"), 5: (True, "RETRYING")}

    changed = definitions() | {"queues": queues("DISABLED")}
    for _ in range(2):
        ingest(changed)
    *earlier, (hour, state) = states(lake).items()
    assert (len(earlier), state) == (2, (False, "RETRYING"))
    assert abs(datetime.now(UTC) - at(hour)) < timedelta(minutes=10)


def test_a_changed_table_without_times_does_not_rewrite_the_history_of_others(lake, ingest):
    ingest(tables() | {"queues": queues()}, as_of="taken")
    before = states(lake)
    ingest(tables() | {"queues": queues("DISABLED")}, as_of="taken", valid_from=at(30))
    assert states(lake) == before | {30: (False, "RUNNING")}


def test_a_backfill_that_is_killed_is_completed_by_its_retry(lake, ingest, monkeypatch):
    write = batches.commit_snapshots

    def write_only_the_first(lake, inspection, heads):
        if lake.exists("snapshots"):
            heads = heads.limit(0)
        write(lake, inspection, heads)
        if heads.isEmpty():
            raise InterruptedError

    with monkeypatch.context() as patch:
        patch.setattr(batches, "_ROWS_AT_ONCE", 1)
        patch.setattr(batches, "commit_snapshots", write_only_the_first)
        with pytest.raises(InterruptedError):
            ingest(tables(), as_of="taken")
    ingest(tables(), as_of="taken")
    assert states(lake) == ALL_STATES
    assert lake.tables.count("channel_status") == len(ALL_STATES) * len(DEPOTS)


def test_invalid_tables_write_nothing(lake, ingest):
    inputs = tables({0: "ENABLED", 24: "MAYBE"}, STATUSES | {8: "DOWN"})
    inputs["queue_managers"] = inputs["queue_managers"].assign(taken=[at(0)] * 3 + ["14/09/26"])
    with pytest.raises(TopologyError) as raised:
        ingest(inputs, as_of="taken")
    assert sorted(row.value for row in raised.value.rows) == ["14/09/26", "DOWN", "DOWN", "MAYBE"]

    with pytest.raises(InputError, match="taken"):
        ingest(tables())
    with pytest.raises(UsageError, match="did you mean 'taken'"):
        ingest(tables(), as_of="taaken")
    with pytest.raises(InputError, match="no rows"):
        ingest({"channel_status": history(status, STATUSES)}, as_of="taken")
    assert lake.snapshots().empty


def test_a_table_that_changes_while_it_is_read_is_rejected(ingest, monkeypatch):
    read = table_history.TableHistory._texts_at
    monkeypatch.setattr(table_history.TableHistory, "_texts_at", lambda *given: read(*given)[1:])
    with pytest.raises(InputError, match="changed while"):
        ingest(tables(), as_of="taken")


@pytest.mark.core
def test_the_job_warns_of_a_table_that_lost_most_of_its_rows(tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    inputs = tables({0: "ENABLED", 5: "ENABLED"}, {0: "RUNNING", 8: "RUNNING"})
    inputs["queues"] = inputs["queues"].iloc[[0, 1, 2, 4]]
    Path("tables").mkdir()
    for name, rows in inputs.items():
        rows.rename(columns={"qmgr": "host"}).to_csv(f"tables/{name}.csv", index=False)
    options = "--topology tables --as-of taken --topology-map qmgr=host --lake lake --fail-on harm"
    options += " --accept HUB --accept WEST"
    assert cli.main(["daily", *options.split()]) == 0
    (warning,) = (line for line in capsys.readouterr().out.splitlines() if "previous.rows" in line)
    assert "2026-09-14T050000Z" in warning
    assert "queues" in warning


@pytest.mark.core
@pytest.mark.parametrize("is_first_job", [False, True])
def test_the_job_shows_a_change_before_its_last_snapshot(lake, tmp_path, is_first_job):
    gates = tmp_path / "changes.yml"
    gates.write_text(
        "suite: changes\nrules:\n  - id: newly-disabled\n    severity: warn\n"
        "    title: No queue is newly put-disabled.\n    sql: >\n"
        "      SELECT qmgr, queue FROM queues WHERE NOT put_enabled\n"
        "      EXCEPT SELECT qmgr, queue FROM queues_before WHERE NOT put_enabled\n"
    )

    def new_warnings(west_put):
        job = lake.daily(tables(west_put, {0: "RUNNING"}), as_of="taken", gates=gates)
        return {warning["gate"]: warning["rows"] for warning in job.new_warnings}

    if not is_first_job:
        assert new_warnings({0: "ENABLED"}) == {}
    disabled_at_noon = {0: "ENABLED", 12: "DISABLED", 20: "ENABLED"}
    row = {"snapshot": "2026-09-14T120000Z", "qmgr": "WEST", "queue": "ORDERS.IN"}
    assert new_warnings(disabled_at_noon) == {"newly-disabled": [row]}
    assert new_warnings(disabled_at_noon) == {}

    # The same change on another day is new again, although its object is known.
    for hour in (22, 44):
        disabled_at_noon |= {hour - 1: "ENABLED", hour: "DISABLED"}
        (row,) = new_warnings(disabled_at_noon)["newly-disabled"]
        assert row["snapshot"] == f"{at(hour):%FT%H%M%SZ}"


def test_a_retry_shows_the_change_that_a_failed_job_has_validated(lake):
    lake.daily(tables({0: "ENABLED"}, {0: "RUNNING"}), puts()[:2], as_of="taken")
    cut_short = tables({0: "ENABLED", 12: "ENABLED", 20: "ENABLED"}, {0: "RUNNING"})
    cut_short["queues"] = cut_short["queues"].iloc[[0, 1, 2, 4, 6, 7, 8]]
    with pytest.raises(cw.ClwlError):
        lake.daily(
            cut_short, puts().drop(columns="put_time"), as_of="taken", accept=["HUB", "WEST"]
        )
    retry = lake.daily(cut_short, puts()[2:4], as_of="taken")
    assert [warning["gate"] for warning in retry.new_warnings] == ["previous.rows"]


@pytest.mark.slow
def test_a_change_at_an_unstated_time_is_a_doubt_until_its_time_is_stated(lake, ingest):
    ingest(definitions(), valid_from=at(0))
    changed = definitions() | {"queues": queues().assign(put="DISABLED")}
    assert lake.daily(changed, puts()).verdict == "unknown"
    assert [doubt.kind for doubt in lake.view("doubts").collect()] == ["INCOMPLETE_CHANGE"]
    lake.daily(changed, valid_from=at(30))
    assert lake.view("doubts").isEmpty()


@pytest.mark.core
def test_a_snapshot_does_not_undo_the_events_since_each_table_was_captured(lake, ingest):
    ingest(tables({0: "ENABLED"}, {0: "RUNNING"}), as_of="taken")
    disabled = {"object_type": "QUEUE", "object_name": "ORDERS.IN", "change": "CHANGED"}
    disabled |= {"qmgr": "WEST", AT: at(5), "attributes": '{"put_enabled": false}', "source": "e:1"}
    stopped = {
        "qmgr": "HUB",
        AT: at(11),
        "channel": "BACK.WEST",
        "status": "STOPPED",
        "source": "e:2",
    }
    for table, event in ((CONFIG_EVENTS, disabled), (STATUS_EVENTS, stopped)):
        lake.tables.create([table])
        lake.tables.append(table.name, as_table(table.name, [event]))

    ingest(
        tables({0: "ENABLED", 12: "ENABLED"}, {0: "RUNNING", 8: "RUNNING", 13: "RUNNING"}),
        as_of="taken",
    )
    assert states(lake) == {
        0: (True, "RUNNING"),
        5: (False, "RUNNING"),
        8: (False, "RUNNING"),
        11: (False, "STOPPED"),
        12: (True, "STOPPED"),
        13: (True, "RUNNING"),
    }
