"""A night, a rerun and a backfill route each put once, never show one twice, and survive a kill."""

import csv
import shutil
from collections import Counter
from itertools import count

import pytest
from deltalake import DeltaTable, write_deltalake
from support.estates.outage_estate import event_text
from support.kills.commits import commits_of, copy_without
from support.kills.pipeline_lakes import day, puts, write_cluster

import clwl_spark as cw
from clwl_spark.errors import LakeStateError

pytestmark = pytest.mark.full
PUTS_A_DAY = 14
JOBS = {
    # The earlier days, the job's day, and how many days it has to route.
    "night": ((0, 1), 2, 1),
    "rerun": ((0, 1, 2), 1, 2),
    "backfill": ((0, 2), 1, 2),
}


class Feed:
    """Daily files of puts, of which some go through a gateway and some wait for a channel."""

    def __init__(self, spark, folder, *, has_put_seq=False):
        self.spark = spark
        self.folder = folder
        self.columns = ["qmgr", "put_time", "object_name", "message_id", "bind"]
        self.columns += ["put_seq"] * has_put_seq
        self.numbers = count()

    def open(self, path):
        return cw.lake(path, spark=self.spark, create=True)

    def delivery(self, number, *, is_wrong=False):
        file = self.folder / f"puts{next(self.numbers)}.csv"
        with file.open("w", newline="") as text:
            writer = csv.DictWriter(text, self.columns, extrasaction="ignore")
            writer.writeheader()
            for put in puts(jitter=False):
                if day(number) <= put["put_time"] < day(number + 1):
                    writer.writerow(put | ({"object_name": "OLD"} if is_wrong else {}))
        return file, {"feed": "orders", "period": day(number).date()}

    def begin(self, lake):
        files = write_cluster(self.folder / "cluster", 20)
        lake.ingest(files, "first", valid_from=day(0), observer="{stem}")
        events = self.folder / "events.json"
        changes = ((1.2, "RETRYING"), (1.7, "RUNNING"))
        events.write_text(
            "".join(
                event_text(day(at), "A", f"TO.{to}", state) for at, state in changes for to in "BC"
            )
        )
        lake.load(events)

    def daily(self, lake, number, **options):
        file, period = self.delivery(number, **options)
        return lake.daily(records=file, **period)

    def load(self, lake, number, **options):
        file, period = self.delivery(number, **options)
        lake.load(file, **period)

    def before(self, job):
        """Build the lake on which a job runs. The day that it delivers again is wrong."""
        days, own_day, _ = JOBS[job]
        path = self.folder / "lake"
        with self.open(path) as lake:
            self.begin(lake)
            for number in days:
                self.load(lake, number, is_wrong=number == own_day)
            lake.daily()
        return path

    def fresh(self):
        with self.open(self.folder / "fresh") as lake:
            self.begin(lake)
            for number in range(3):
                self.load(lake, number)
            lake.daily()
            return results(lake)


def results(lake):
    queries = (
        "SELECT message_id, put_time, object_name FROM messages",
        "SELECT message_id, reason, dest_qmgr, out_of_order FROM outcomes",
        "SELECT message_id, hop, at_qmgr, dest_qmgr, disposition FROM hops",
        "SELECT message_id, final_qmgr, has_arrived FROM puts",
        "SELECT put_time, progress, final_qmgr, sum(messages) FROM traffic GROUP BY 1, 2, 3",
    )
    return [Counter(map(tuple, lake.sql(query).collect())) for query in queries]


def routed(lake):
    return lake.sql("SELECT sum(messages) FROM runs").collect()[0][0]


def assert_nothing_twice(lake):
    for rows in (lake.table("outcomes"), lake.table("hops").where("hop = 1"), lake.view("puts")):
        ids = [str(message_id) for (message_id,) in rows.select("message_id").collect()]
        assert len(ids) == len(set(ids)), rows.columns
    days = lake.sql("SELECT sum(messages) FROM traffic GROUP BY to_date(put_time)").collect()
    assert all(messages <= PUTS_A_DAY for (messages,) in days)


def most_first_hops(path):
    """Return the most rows that one message has in any version of `outcomes`."""
    table = DeltaTable(path / "outcomes")
    most = 0
    for version in range(table.version() + 1):
        rows = (
            DeltaTable(path / "outcomes", version=version)
            .to_pyarrow_table(engine="datafusion")
            .to_pylist()
        )
        most = max([most, *Counter(x["message_id"] for x in rows).values()])
    return most


@pytest.fixture(scope="module")
def fresh(spark, tmp_path_factory):
    return Feed(spark, tmp_path_factory.mktemp("fresh")).fresh()


def follow_once(lake):
    runs = lake.follow(poll="10ms")
    next(runs)
    runs.close()


@pytest.mark.slow
@pytest.mark.parametrize(
    ("job", "has_put_seq", "step"),
    [
        pytest.param("rerun", False, "daily", marks=pytest.mark.core),
        ("rerun", True, "route"),
        ("rerun", False, "restate"),
        ("rerun", False, "follow"),
        ("backfill", False, "route"),
        ("backfill", True, "daily"),
    ],
)
def test_corrected_and_late_puts_are_routed_once(spark, tmp_path, fresh, job, has_put_seq, step):
    feed = Feed(spark, tmp_path, has_put_seq=has_put_seq)
    path = feed.before(job)
    _, own_day, days = JOBS[job]
    with feed.open(path) as lake:
        earlier = routed(lake)
        if step == "daily":
            document = feed.daily(lake, own_day).to_json()
            assert document["route"]["messages"] == PUTS_A_DAY
            assert document["restate"]["messages"] == days * PUTS_A_DAY
            assert sum(x["messages"] for x in document["dispositions"]) == PUTS_A_DAY
        else:
            feed.load(lake, own_day)
            follow_once(lake) if step == "follow" else getattr(lake, step)()
        assert not lake.restate().to_json()["needed"]
        assert routed(lake) - earlier == days * PUTS_A_DAY
        assert results(lake) == fresh
    assert most_first_hops(path) == 1


@pytest.mark.slow
def test_a_late_snapshot_and_new_puts_are_routed_in_one_run(spark, tmp_path):
    feed = Feed(spark, tmp_path)
    with feed.open(feed.before("night")) as lake:
        files = write_cluster(tmp_path / "late", 70)
        lake.ingest(files, "late", valid_from=day(1.5), observer="{stem}")
        document = feed.daily(lake, 2).to_json()
        assert document["route"]["messages"] == PUTS_A_DAY
        assert routed(lake) == 4 * PUTS_A_DAY
        assert document["period"]["last_put"].startswith(str(day(2).date()))


@pytest.mark.slow
def test_a_rerun_loses_no_waiting_put_that_is_outside_every_period(spark, tmp_path, fresh):
    feed = Feed(spark, tmp_path)
    path = feed.before("rerun")
    row = DeltaTable(path / "messages").to_pyarrow_table(engine="datafusion").slice(0, 1)
    others = [{"put_seq": 900, "put_time": None}, {"put_seq": 901, "put_time": day(-9000)}]
    rows = row.from_pylist([row.to_pylist()[0] | other for other in others], row.schema)
    write_deltalake(path / "messages", rows, mode="append")
    with feed.open(path) as lake:
        feed.load(lake, 1)
        assert lake.route().messages == PUTS_A_DAY + 2
        rejected = lake.sql("SELECT put_seq FROM rejected_messages ORDER BY 1").collect()
        assert [put_seq for (put_seq,) in rejected] == [900, 901]
        assert results(lake)[2] == fresh[2]
    assert most_first_hops(path) == 1


@pytest.mark.slow
def test_replaced_puts_are_not_routed_if_their_old_results_have_to_stay(spark, tmp_path):
    feed = Feed(spark, tmp_path)
    path = feed.before("rerun")
    with feed.open(path) as lake:
        lake.maintain(expire_before=day(1).date())
        lake.ingest(
            write_cluster(tmp_path / "late", 70), "late", valid_from=day(0.5), observer="{stem}"
        )
        feed.load(lake, 3)
        assert lake.route().messages == PUTS_A_DAY
        feed.load(lake, 1)
        with pytest.raises(LakeStateError, match="horizon"):
            lake.route()
        assert lake.restate(since=day(1)).to_json()["new_messages"] == PUTS_A_DAY
    assert most_first_hops(path) == 1


def check_kills(spark, folder, fresh, job, choose):
    feed = Feed(spark, folder)
    path = feed.before(job)
    earlier = set(commits_of(path))
    _, own_day, _ = JOBS[job]
    with feed.open(path) as lake:
        verdict = feed.daily(lake, own_day).to_json()["verdict"]
    commits = [commit for commit in commits_of(path) if commit not in earlier]
    for kept in choose(commits):
        killed = copy_without(path, commits[kept:], folder / f"killed{kept}")
        with feed.open(killed) as lake:
            assert_nothing_twice(lake)
            document = feed.daily(lake, own_day).to_json()
            assert results(lake) == fresh, commits[kept - 1]
            assert document["verdict"] == verdict, commits[kept - 1]
            assert sum(x["messages"] for x in document["dispositions"]) >= PUTS_A_DAY
        assert most_first_hops(killed) == 1
        shutil.rmtree(killed)


def after_first_commit_to(*tables):
    def choose(commits):
        names = [commit.parts[0] for commit in commits]
        return [names.index(table) + 1 for table in tables]

    return choose


def test_a_rerun_that_is_killed_among_its_results_is_completed(spark, tmp_path, fresh):
    check_kills(spark, tmp_path, fresh, "rerun", after_first_commit_to("messages", "outcomes"))


@pytest.mark.soak
@pytest.mark.parametrize("job", JOBS)
def test_a_job_that_is_killed_after_any_commit_is_completed(spark, tmp_path, fresh, job):
    check_kills(spark, tmp_path, fresh, job, lambda commits: range(1, len(commits) + 1))
