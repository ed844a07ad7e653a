"""Both writers of the spark engine turn routed blocks into the same rows of `outcomes`."""

from collections import Counter
from datetime import UTC, datetime, timedelta

import pyarrow as pa
import pyarrow.parquet as pq
import pytest

from clwl_spark.lakehouse.route import output
from clwl_spark.routing.results.answers import ANSWER_SCHEMA
from clwl_spark.routing.results.output import GROUP, ROUTED_COLUMNS, ResultReader
from clwl_spark.routing.transport.blocks import FOR_OUTCOMES, to_ipc
from clwl_spark.tables import OUTCOMES

EPOCH = datetime(1970, 1, 1, tzinfo=UTC)
IDS = [b"a", None, b"c"]
OPTIONS = {
    "bind": pa.array(["AS_Q_DEF", "ON_OPEN", "NOT_FIXED"]),
    "persistent": pa.array([True, None, False]),
    "msg_length": pa.array([None, 5, 6], pa.int32()),
    "application": pa.array(["x", "y", None]),
}
# Answer 1 is never used, and the last message is a publication with two copies.
OUTCOMES_OF_BLOCK = [(1, 2, "S1"), (0, 0, "S2"), (2, 2, "S2"), (2, 0, "S2")]


def answer(qmgr, number):
    cells = {"qmgr": qmgr, "snapshot_id": "S1", "plan_id": number, "reason": 0, "bound": False}
    return dict.fromkeys(ANSWER_SCHEMA.names) | cells | {"dest_qmgr": f"{qmgr}.{number}"}


def block(qmgr, with_snapshots):
    rows, codes, snapshots = zip(*OUTCOMES_OF_BLOCK, strict=True)
    data = {
        "put_seq": rows,
        "put_time": rows,
        "row": pa.array(rows, pa.int32()),
        "answer": pa.array(codes, pa.int32()),
        "out_of_order": [x == 0 for x in rows],
    }
    if with_snapshots:
        data["snapshot_id"] = pa.array(snapshots).dictionary_encode()
    answers = pa.Table.from_pylist([answer(qmgr, x) for x in range(3)], ANSWER_SCHEMA)
    payload = {"message_id": IDS} | {FOR_OUTCOMES[x]: y for x, y in OPTIONS.items()}
    tables = {"data": pa.table(data), "answers": answers, "payload": pa.table(payload)}
    return {name: to_ipc(x) for name, x in tables.items()}


def expected(qmgr, with_snapshots):
    for (row, code, snapshot), copy in zip(OUTCOMES_OF_BLOCK, (0, 0, 0, 1), strict=True):
        yield answer(qmgr, code) | {
            "put_seq": row,
            "message_id": IDS[row],
            "put_time": EPOCH + timedelta(microseconds=row),
            "out_of_order": row == 0,
            "copy_number": copy,
            **dict.fromkeys(("path_id", "at_seqs", "plan_ids")),
            **{name: values[row].as_py() for name, values in OPTIONS.items()},
            "snapshot_id": snapshot if with_snapshots else "S1",
        }


def counted(rows):
    return Counter(tuple(x[name] for name in ROUTED_COLUMNS) for x in rows)


@pytest.mark.parametrize("with_snapshots", [False, True])
def test_both_writers_get_every_outcome(with_snapshots, tmp_path, monkeypatch):
    monkeypatch.setattr(output, "GATHERED_ROWS", 5)
    qmgrs = ("A", "B", "C")
    blocks = [pa.RecordBatch.from_pylist([block(x, with_snapshots) for x in qmgrs])]
    wanted = counted(row for x in qmgrs for row in expected(x, with_snapshots))

    groups = [row for x in ResultReader().grouped(iter(blocks)) for row in x.to_pylist()]
    assert counted(x | message for x in groups for message in x[GROUP]) == wanted

    destination = output.Destination(str(tmp_path), "run", OUTCOMES.skipped_by)
    (names,) = output.write_blocks(ResultReader(), destination, iter(blocks))
    file = pq.ParquetFile(tmp_path / names["name"][0].as_py())
    assert file.num_row_groups == 2
    assert file.schema_arrow == OUTCOMES.arrow(OUTCOMES.names)
    assert counted(file.read().to_pylist()) == wanted


def test_a_task_without_blocks_writes_no_file(tmp_path):
    destination = output.Destination(str(tmp_path), "run", OUTCOMES.skipped_by)
    assert [*output.write_blocks(ResultReader(), destination, iter([]))] == []
    assert [*tmp_path.iterdir()] == []
