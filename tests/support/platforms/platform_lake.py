"""A routed lake that a platform reads, and what `clwl`'s own view of it says."""

from deltalake import DeltaTable
from lakehouse.questions.asking import comparable, duck, rows_of, with_views

from clwl_spark.cli import main

SIZES = ("--qmgrs", "6", "--instances", "3", "--on-open", "0.2", "--unknown", "0.05")


def routed_lake(folder, messages=500, *, hops=False):
    """A lake of generated traffic, routed and judged."""
    at = ("--lake", str(folder), "--quiet")
    assert main(["generate", *SIZES, "--messages", str(messages), *at]) == 0
    assert main(["route", *["--hops=8"] * hops, *at]) == 0
    assert main(["validate", *at]) == 0
    return folder


def first_hop_shares(lake):
    """The rows of the view `share_per_hour` for the applications' own puts, from DuckDB."""
    read = {x.name: DeltaTable(x).to_pyarrow_dataset() for x in lake.iterdir() if is_table(x)}
    query = "SELECT * EXCLUDE (hop, whole_paths) FROM share_per_hour WHERE hop = 1"
    return in_order(rows_of(with_views(duck(read)), query))


def is_table(folder):
    return (folder / "_delta_log").is_dir()


def in_order(rows):
    """Rows that compare, whoever read them."""
    return sorted(comparable(rows), key=repr)
