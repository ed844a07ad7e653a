"""A table's log is kept as long as its property says, however that is spelled."""

import os
import time

import pyarrow as pa
import pytest
from deltalake import DeltaTable

from clwl_spark.lakehouse.store import local_writes
from clwl_spark.lakehouse.store.creation import LOG, create_in_folder
from clwl_spark.lakehouse.store.local_writes import append_rows
from clwl_spark.lakehouse.store.retention import LOG_RETENTION
from clwl_spark.tables import BALANCE_HISTORY as TABLE

ROW = {"qmgr": "QM", "dest_qmgr": "A", "channel": "TO.A"}
FIFTY_DAYS = 50 * 86_400


@pytest.mark.parametrize(
    ("retention", "is_kept"),
    [
        ("interval 90 days", True),
        ("90 days", True),
        ("INTERVAL 13 weeks", True),
        ("interval 2 weeks 76 days", True),
        ("interval 40 days", False),
    ],
)
def test_commits_of_fifty_days_ago_go_only_where_the_table_says_so(
    tmp_path, monkeypatch, retention, is_kept
):
    monkeypatch.setattr(local_writes, "_CHECKPOINT_INTERVAL", 1)  # each commit may clean up
    folder, rows = str(tmp_path), pa.Table.from_pylist([ROW], TABLE.arrow(TABLE.names))
    create_in_folder(folder, TABLE)
    DeltaTable(folder).alter.set_table_properties({LOG_RETENTION: retention})
    assert append_rows(folder, TABLE, rows)
    DeltaTable(folder).create_checkpoint()
    for file in (tmp_path / LOG).iterdir():
        os.utime(file, (time.time() - FIFTY_DAYS,) * 2)
    assert append_rows(folder, TABLE, rows)
    assert (tmp_path / LOG / f"{0:020}.json").exists() == is_kept
