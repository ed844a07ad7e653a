"""clwl changes no table of the user's that has the name of one of the lake's."""

from datetime import UTC, datetime

import pyarrow as pa
import pytest
from deltalake import write_deltalake
from support.platforms.spark_jobs import temporary_schema

from clwl_spark.cli import main
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.ownership import ForeignTableError, require_own, require_own_place
from clwl_spark.lakehouse.views.stored import create_views
from clwl_spark.tables import MESSAGES, OUTCOMES, QUEUES, SNAPSHOTS, TABLES

pytestmark = pytest.mark.core

AT = datetime(2026, 9, 14, tzinfo=UTC)
OWN_QUEUES = pa.table({"qmgr": ["QM1"], "queue": ["ORDERS"]})
OWN_PUTS = pa.table({"qmgr": ["QM1"], "put_seq": [1], "put_time": [AT], "object_name": ["ORDERS"]})


def files_in(folder):
    return sorted(folder.rglob("*"))


@pytest.fixture
def puts(tmp_path):
    path = tmp_path / "puts.csv"
    path.write_text("qmgr,put_time,object_name\nQM1,2026-09-14T08:00:00Z,ORDERS\n")
    return path


@pytest.mark.usefixtures("spark")
@pytest.mark.parametrize("command", ["init", "load {}", "daily --records {}", "maintain"])
@pytest.mark.parametrize("is_delta", [True, False])
def test_no_lake_is_begun_among_the_users_tables(tmp_path, puts, command, is_delta):
    folder = tmp_path / "mq"
    if is_delta:
        write_deltalake(folder / "queues", OWN_QUEUES)
    else:
        (folder / "queues").mkdir(parents=True)
        (folder / "queues" / "monday.csv").write_text("qmgr,queue\n")
    before = files_in(folder)
    assert main([*command.format(puts).split(), f"--lake={folder}"]) == 2
    assert files_in(folder) == before


@pytest.mark.usefixtures("spark")
@pytest.mark.parametrize("command", ["init", "load {}", "maintain --expire-before 2026-10-01"])
def test_the_users_table_of_puts_is_not_taken_for_messages(tmp_path, puts, command):
    write_deltalake(tmp_path / "mq" / "messages", OWN_PUTS)
    before = files_in(tmp_path / "mq")
    assert main([*command.format(puts).split(), f"--lake={tmp_path / 'mq'}"]) == 2
    assert files_in(tmp_path / "mq") == before


@pytest.mark.usefixtures("spark")
def test_a_refused_job_does_not_adopt_the_users_table_of_puts(tmp_path, puts, capsys):
    folder = tmp_path / "mq"
    write_deltalake(folder / "messages", OWN_PUTS)
    before = files_in(folder)
    dump = tmp_path / "QM1.mqsc"
    dump.write_text("Starting MQSC for queue manager QM1.\nDEFINE QLOCAL(ORDERS)\n")
    job = ["daily", f"--topology={dump}", f"--lake={folder}"]
    for records in (puts, folder / "messages"):
        assert main([*job, f"--records={records}"]) == 2
        assert "'messages'" in capsys.readouterr().err
    assert files_in(folder) == before


def test_a_producers_messages_belong_to_the_lake_that_routes_them(spark, tmp_path):
    write_deltalake(tmp_path / "messages", OWN_PUTS)
    lake = Lake(spark, str(tmp_path))
    require_own_place(lake, [])
    lake.create([OUTCOMES])
    require_own(lake, [MESSAGES])


@pytest.mark.parametrize(
    "write",
    [
        lambda lake: lake.create([OUTCOMES, QUEUES]),
        lambda lake: lake.append("queues", OWN_QUEUES),
        lambda lake: lake.replace("queues", OWN_QUEUES, "qmgr", ["QM1"]),
        lambda lake: lake.merge("queues", OWN_QUEUES),
        lambda lake: lake.delete("queues", "qmgr", "QM1"),
        lambda lake: main(["maintain", f"--lake={lake.root}"]) == 2 and require_own(lake, [QUEUES]),
    ],
)
def test_no_writer_changes_a_table_that_the_user_added_to_a_lake(spark, tmp_path, write):
    lake = Lake(spark, str(tmp_path))
    lake.create([SNAPSHOTS])
    write_deltalake(tmp_path / "queues", OWN_QUEUES)
    before = files_in(tmp_path)
    with pytest.raises(ForeignTableError):
        write(lake)
    assert files_in(tmp_path) == before


@pytest.mark.full
@pytest.mark.spark
def test_the_users_tables_and_views_in_a_catalog_are_not_changed(spark, tmp_path):
    with temporary_schema(spark, "site", tmp_path) as schema:
        lake = Lake(spark, schema, in_catalog=True)
        require_own_place(lake, [])
        spark.sql("CREATE VIEW site.traffic AS SELECT 1 AS own")
        with pytest.raises(ForeignTableError):
            create_views(lake)
        spark.sql("CREATE TABLE site.queues (qmgr STRING, queue STRING) USING delta")
        with pytest.raises(ForeignTableError):
            require_own_place(lake, [])
        with pytest.raises(ForeignTableError):
            lake.create(TABLES.values())
        assert not lake.exists(SNAPSHOTS.name)
        assert spark.table("site.traffic").columns == ["own"]
        assert spark.table("site.queues").columns == ["qmgr", "queue"]
        lake.create([MESSAGES])
        require_own(lake, [MESSAGES])
