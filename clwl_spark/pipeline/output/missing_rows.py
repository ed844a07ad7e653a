"""The rows of a batch that a table lacks, found by key where no transaction can be trusted."""

import uuid
from collections.abc import Sequence
from pathlib import Path

import pyarrow.parquet as pq
from pyarrow.dataset import Dataset, dataset

from clwl_spark.delta.commits import DataFile
from clwl_spark.delta.lake import Lake
from clwl_spark.errors import EngineError
from clwl_spark.pipeline.intake.unrouted import Files, unrouted
from clwl_spark.pipeline.output.outcome_files import described
from clwl_spark.storage.files import copy_into, delete_file
from clwl_spark.storage.places import joined
from clwl_spark.tables import OUTCOMES, REJECTED_MESSAGES


def missing_outcomes(lake: Lake, files: Sequence[DataFile], scratch: Path) -> list[DataFile]:
    """Replace uncommitted files of outcomes with files of the rows whose keys the table lacks."""
    folder = lake.path(OUTCOMES.name)
    written = [(joined(folder, x.name), x.statistics["numRecords"]) for x in files]
    missing = []
    for path, _ in _with_new_keys(lake, OUTCOMES.name, written, scratch):
        file = Path(path).rename(Path(path).with_name(f"part-{uuid.uuid4()}.snappy.parquet"))
        copy_into(folder, file)
        missing.append(described(file))
    for path, _ in written:
        delete_file(path)
    return missing


def missing_rejects(lake: Lake, rows: Dataset, scratch: Path) -> Dataset | list[DataFile]:
    """Return the rejected messages whose keys the table lacks."""
    table, file = REJECTED_MESSAGES.name, scratch / "rejected.parquet"
    with pq.ParquetWriter(file, rows.schema) as writer:
        for batch in rows.to_batches():
            writer.write_batch(batch)
    missing = _with_new_keys(lake, table, [(str(file), rows.count_rows())], scratch)
    # An empty list of files still commits the transaction, which an empty append does not.
    return dataset([path for path, _ in missing], rows.schema) if missing else []


def _with_new_keys(lake: Lake, table: str, files: Files, scratch: Path) -> Files:
    present = lake.dataset(table)
    if present is None:
        raise EngineError(
            f"cannot resume routing: the embedded engine cannot read table {lake.name_of(table)} "
            f"of lake {lake.root} to see which results are already stored. Restore the table's "
            "files, or use --engine spark"
        )
    return unrouted(files, [], [present], scratch / "missing", rewritten=False)
