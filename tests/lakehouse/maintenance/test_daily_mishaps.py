"""A wrong clock and an unwritable table do not derail the daily job."""

import pytest
from deltalake import DeltaTable
from support.kills.pipeline_lakes import Pipeline, day, write_cluster

import clwl_spark as cw
from clwl_spark.errors import LakeStateError

pytestmark = [pytest.mark.full, pytest.mark.slow]
FUTURE = "2162-01-01T00:00:00Z"


class DailyJob:
    """Four puts a day from one sender, with an unchanged snapshot."""

    def __init__(self, spark, folder, since="2026-03-01T00:00:00Z", numbered=False, name="Q"):
        self.lake = cw.lake(folder / "lake", spark=spark, create=True)
        self.folder, self.numbered, self.name, self.count = folder, numbered, name, 0
        self.ingest("first", since)

    def ingest(self, name, since):
        files = write_cluster(self.folder / "cluster", 30)
        self.lake.ingest(files, name, valid_from=since, observer="{stem}")

    def load(self, *times):
        lines = ["qmgr,put_time,object_name" + ",put_seq" * self.numbered]
        for time in times:
            self.count += 1
            lines.append(f"A,{time},{self.name}" + f",{self.count}" * self.numbered)
        file = self.folder / f"{self.count}.csv"
        file.write_text("\n".join(lines) + "\n")
        self.lake.load(file, keep_repeated=True)

    def day(self, number, *more):
        self.ingest(f"day{number}", day(number + 0.01))
        self.load(*(day(number + x / 10).isoformat() for x in range(1, 5)), *more)
        self.lake.route()
        assert not self.lake.restate().to_json()["needed"]
        self.lake.maintain(expire_before=day(number - 1).date())

    def outcomes(self):
        return sorted(self.lake.outcomes().select("put_seq", "put_time", "dest_qmgr").collect())


def test_a_put_from_the_future_passes_a_gateway_only_once(spark, tmp_path):
    job = DailyJob(spark, tmp_path, numbered=True, name="FAR")
    for number, more in ((0, ()), (1, (FUTURE,)), (2, ())):
        job.load(*(day(number + x / 10).isoformat() for x in range(1, 5)), *more)
        job.lake.route(hops=3)

    def hops():
        rows = job.lake.table("hops").select("put_seq", "hop", "dest_qmgr", "at_seq").collect()
        return sorted(x[:3] for x in rows), {x.put_seq: x.at_seq for x in rows if x.hop == 2}

    before, arrivals = hops()
    assert job.lake.restate(since=day(2)).to_json()["messages"] == 4
    after, new_arrivals = hops()
    assert after == before
    assert new_arrivals == arrivals
    assert sorted(arrivals.values()) == [*range(1, 14)]


def test_a_put_from_the_future_leaves_other_opens_bound(spark, tmp_path):
    lake = DailyJob(spark, tmp_path).lake
    for puts in ([(1, day(0.1), 7), (2, FUTURE, 8)], [(3, day(0.2), 7)]):
        lines = [f"A,Q,ON_OPEN,{x},{y},{z}\n" for x, y, z in puts]
        file = tmp_path / f"{len(puts)}.csv"
        file.write_text("qmgr,object_name,bind,put_seq,put_time,open_id\n" + "".join(lines))
        lake.load(file)
        lake.route()
    assert [x.put_seq for x in lake.outcomes().where("bound").collect()] == [3]


def test_a_wrong_put_time_does_not_hide_late_puts(spark, tmp_path):
    job = DailyJob(spark, tmp_path)
    job.day(0)
    job.day(2)
    job.load("2000-01-01T00:00:07Z", day(2.15).isoformat())
    assert job.lake.restate().to_json()["messages"] == 5
    assert [x.put_time for x in job.outcomes()] == sorted(x.put_time for x in job.outcomes())


def alter(pipeline, table, name):
    DeltaTable(pipeline.lake.path(table)).alter.set_table_properties({name: "true"})


@pytest.fixture
def pipeline(spark, tmp_path):
    pipeline = Pipeline(spark, tmp_path)
    pipeline.ingest(0.2)
    pipeline.load(0, 2)
    pipeline.route()
    return pipeline


def test_nothing_is_changed_if_one_table_does_not_allow_it(pipeline):
    alter(pipeline, "rejected_messages", "delta.appendOnly")
    tables = ("messages", "outcomes", "_clwl_ledger")
    versions = [*map(pipeline.lake.version, tables)]
    with pytest.raises(LakeStateError, match="appendOnly"):
        pipeline.api.maintain(expire_before=day(1).date())
    with pytest.raises(cw.ClwlError, match="rejected_messages"):
        pipeline.api.restate(since=day(0))
    assert [*map(pipeline.lake.version, tables)] == versions


def test_messages_stay_unchanged_if_a_later_table_does_not_allow_it(spark, tmp_path):
    job = DailyJob(spark, tmp_path)
    job.load(day(2).isoformat())
    job.lake.route()
    job.load(day(1).isoformat())
    tables = job.lake.tables
    before = tables.version("messages")
    commands = {
        "rejected_messages": job.lake.restate,
        "_clwl_ledger": lambda: job.lake.unload(tmp_path / "1.csv"),
    }
    for table, command in commands.items():
        settings = DeltaTable(tables.path(table)).alter
        settings.set_table_properties({"delta.appendOnly": "true"})
        with pytest.raises(cw.ClwlError, match=table):
            command()
        assert tables.version("messages") == before
        settings.set_table_properties({"delta.appendOnly": "false"})
