"""The files that Arrow writes have the statistics, and respect the constraints, of their table."""

from dataclasses import replace

import pyarrow as pa
import pyarrow.compute as pc
import pytest
from api.test_transformation import puts, write_scripts
from deltalake import DeltaTable

import clwl_spark as cw
from clwl_spark.lakehouse.store.commits import why_unwritable
from clwl_spark.lakehouse.store.creation import create_in_folder
from clwl_spark.tables import OUTCOMES


def test_only_a_users_constraint_keeps_files_out_of_outcomes(tmp_path):
    folder = str(tmp_path / "outcomes")
    create_in_folder(folder, OUTCOMES)
    assert why_unwritable(folder, OUTCOMES) == ""
    DeltaTable(folder).alter.add_constraint({"short": "put_seq < 2"})
    assert "short" in why_unwritable(folder, OUTCOMES)


@pytest.mark.full
@pytest.mark.parametrize(
    "skipped_by", [OUTCOMES.skipped_by, ()], ids=["new", "of an earlier release"]
)
def test_outcomes_have_the_statistics_that_their_table_asks_for(spark, tmp_path, skipped_by):
    folder = str(tmp_path / "lake" / "outcomes")
    create_in_folder(folder, replace(OUTCOMES, skipped_by=skipped_by))
    lake = cw.lake(tmp_path / "lake", spark=spark)
    lake.ingest(write_scripts(tmp_path / "in"), "s", valid_from="2026-01-01T00:00:00Z")
    lake.load_frame(puts(spark, 4))
    lake.route(hops=2)

    outcomes = DeltaTable(folder)
    (file,) = pa.table(outcomes.get_add_actions(flatten=True)).to_pylist()
    assert (file["min.put_seq"], file["max.put_seq"]) == (1, 4)
    assert file.get("max.copy_number") == (None if skipped_by else 0)
    # delta-rs finds no row by a column whose statistics it expects in vain.
    assert outcomes.to_pyarrow_dataset().count_rows(pc.field("dest_qmgr") == "ONE") == 2
