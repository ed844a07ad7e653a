"""A lake goes where Spark alone reads it, loses its checkpoint there, and comes back."""

import shutil
from collections import Counter

import pyarrow as pa
import pytest
from deltalake import DeltaTable, write_deltalake
from support.lakes.damaged_lakes import compact_and_vacuum
from support.random_cases.worlds import World, comparable, put_rows

from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.tables import MESSAGES
from clwl_spark.tools.metrics.metrics import read_lake_metrics

pytestmark = pytest.mark.spark


def backlog(lake):
    (found,) = (x for x in read_lake_metrics(lake).figures if x.name == "clwl_backlog_messages")
    return found.samples[0].value


def test_its_outcomes_are_the_plain_router_s(spark, tmp_path):
    here = World.random(spark, tmp_path, 11, 1, "v9")
    there = World(Lake(spark, f"file:{tmp_path}"))
    rows = [x for at in here.batches() for x in here.batch(at)]
    size = len(rows) // 4
    first, second, third, last = parts = [rows[x * size : (x + 1) * size] for x in range(4)]
    place = here.lake.path("messages")

    put_rows(here.lake, "messages", first)
    assert backlog(there.lake) == there.route().messages == size
    runs = here.lake.version("_clwl_ledger")
    assert (there.route().messages, here.lake.version("_clwl_ledger")) == (0, runs)

    shutil.rmtree(here.lake.checkpoint_root)
    put_rows(here.lake, "messages", second)
    assert backlog(there.lake) == there.route().messages == size

    new = here.lake.arrow_rows("messages", ([x.get(y) for y in MESSAGES.names] for x in third))
    new = new.select(MESSAGES.as_stored().names)
    old = DeltaTable(place).to_pyarrow_dataset().to_table().cast(new.schema)
    write_deltalake(place, pa.concat_tables([old, new]), mode="overwrite")
    assert there.route().messages == size

    put_rows(here.lake, "messages", last)
    assert here.route(engine="embedded").messages == size
    (reference,) = here.references
    assert here.outcomes() == Counter(comparable(y) for x in parts for y in reference.route(x))

    shutil.rmtree(place)
    here.lake.create([MESSAGES])
    put_rows(here.lake, "messages", [*first, last[-1] | {"put_seq": 10**9}])
    assert there.route().messages == 1

    put_rows(here.lake, "messages", [last[-1] | {"put_seq": 10**9 + 1}])
    compact_and_vacuum(here.lake, "messages")
    assert there.route().messages == 1
