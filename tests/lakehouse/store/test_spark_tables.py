"""What Spark tells of a table that it alone reads is what this process tells from the files."""

from pathlib import Path

import pyarrow as pa
import pytest
from deltalake import DeltaTable, write_deltalake
from support.platforms.spark_jobs import audited

from clwl_spark.lakehouse.store.delta_log import Commit, Offsets
from clwl_spark.lakehouse.store.history import commits_after
from clwl_spark.lakehouse.store.lake import Lake

pytestmark = [pytest.mark.full, pytest.mark.spark]


@pytest.fixture
def here(spark, tmp_path):
    return Lake(spark, str(tmp_path))


@pytest.fixture
def elsewhere(spark, tmp_path):
    """The same tables, read as through Spark Connect or in a catalog that guards its files."""
    with audited(spark):
        yield Lake(spark, f"file:{tmp_path}")


def test_commits_tell_whether_a_stream_misses_their_rows(here, elsewhere):
    place, name = here.path("t"), here.sql_name("t")

    def merge(*ids):
        merging = DeltaTable(place).merge(pa.table({"id": ids}), "s.id = t.id", "s", "t")
        merging.when_matched_update_all().when_not_matched_insert_all().execute()

    write_deltalake(place, pa.table({"id": [1, 2, 3]}), mode="append")
    merge(4, 5)
    merge(1, 6)
    DeltaTable(place).optimize.compact()
    DeltaTable(place).delete("id = 2")
    write_deltalake(place, pa.table({"id": [1]}), mode="overwrite")
    here.spark.sql(f"INSERT INTO {name} VALUES (7), (8)")  # noqa: S608
    here.spark.sql(
        f"MERGE INTO {name} t USING (FROM range(8, 10)) s ON s.id = t.id "
        "WHEN MATCHED AND s.id < 0 THEN UPDATE SET * WHEN NOT MATCHED THEN INSERT *"
    )
    here.spark.sql(f"DELETE FROM {name}")  # noqa: S608
    here.spark.sql(f"RESTORE TABLE {name} TO VERSION AS OF 7").collect()
    wanted = [
        *(Commit(True, False, 3), Commit(True, False, 2), Commit(True, True, 1)),
        *(Commit(False, False, 0), Commit(True, False, 0), Commit(True, True)),
        *(Commit(True, False, 2), Commit(True, True, 1)),
        *(Commit(True, False, 0), Commit(True, True)),
    ]
    assert commits_after(elsewhere, "t", -1) == wanted[::-1]
    assert commits_after(elsewhere, "t", 1, 2) == [wanted[2]]
    assert commits_after(elsewhere, "t", 9) == []
    assert commits_after(here, "t", -1) == wanted
    DeltaTable(place).create_checkpoint()
    Path(place, "_delta_log", f"{0:020}.json").unlink()
    assert [commits_after(x, "t", -1) for x in (here, elsewhere)] == [None, None]


def test_a_checkpoint_is_read_alike(spark, tmp_path):
    end = '{"reservoirId":"T","reservoirVersion":4,"index":-1,"isStartingVersion":false}'
    folder = tmp_path / "_checkpoints" / "odd [name]"
    for name in ("offsets/0", "offsets/1", "commits/0", "commits/.1.tmp"):
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(f"v1\n{end}")
    for offsets in (Offsets(str(folder)), Offsets(str(folder), spark)):
        assert (offsets.batches(), offsets.done()) == ([0, 1], [0])
        assert (offsets.has_begun(1), offsets.is_done(1)) == (True, False)
        assert (offsets.whole_end(1), offsets.whole_end(2)) == (("T", 3), None)
    assert Offsets(str(tmp_path / "none"), spark).done() == []
