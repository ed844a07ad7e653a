"""Store format 9's accepted causes under the names of --accept that cover them."""

from itertools import product

import pyarrow as pa

from clwl_spark.lakehouse.migrations.upgrade import Upgrade
from clwl_spark.routing.paths.acceptance import names_put
from clwl_spark.routing.paths.model import Put
from clwl_spark.tables import TOLERANCES
from clwl_spark.tables import columns as c
from clwl_spark.tables.account import ToleranceKind


def name_causes(upgrade: Upgrade) -> None:
    """Add a row for each name that matches a cause. Format 9 stored only the put that failed."""
    lake = upgrade.lake
    rows = lake.in_memory(TOLERANCES.name).to_pylist()
    kinds_of_names = (ToleranceKind.ACCEPT, ToleranceKind.DROPPED_NAME)
    names = [row["value"] for row in rows if row[c.KIND] in kinds_of_names]

    wanted: set[tuple[str, str, str | None]] = set()
    for row, name in product(rows, names):
        is_cause = row[c.KIND] == ToleranceKind.FIRST_CAUSE and row[c.QMGR]
        if is_cause and names_put(name, Put(row[c.QMGR], row[c.OBJECT_NAME])):
            wanted.add((ToleranceKind.FIRST_CAUSE.value, row["value"], name))
            wanted.add((ToleranceKind.MATCHED.value, name, None))

    columns = (c.KIND, "value", c.OBJECT_NAME)
    stored = {tuple(row[name] for name in columns) for row in rows if not row[c.QMGR]}
    added = [dict(zip(columns, cells, strict=True)) for cells in sorted(wanted - stored, key=str)]
    lake.append(TOLERANCES.name, pa.Table.from_pylist(added, lake.arrow_schema(TOLERANCES.name)))
