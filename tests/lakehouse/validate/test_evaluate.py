"""A review evaluates every expectation that can quarantine a snapshot, as `validate` does."""

import pyarrow as pa

from clwl_spark.lakehouse.validate.arrow_expectations import unexpected_rows
from clwl_spark.lakehouse.validate.expectations import TableRows, run_expectations
from clwl_spark.lakehouse.validate.results import GateScope, Severity
from clwl_spark.lakehouse.validate.suites import load_gates
from clwl_spark.lakehouse.validate.views import TABLE_KEYS, to_nullable_pandas
from clwl_spark.snapshots.comparison import CONTENT
from clwl_spark.tables import TABLES

NUMBERS = [None, -1, 0, 1, 9, 10, 99, 100, 999_999_999, 1_000_000_000]
TEXTS = [None, "", "a b", "é" * 20, *("Q" * x for x in (20, 21, 48, 49))]


def awkward_rows(name, expectations):
    """Build a table with values on both sides of every limit, and one duplicate row."""
    schema = TABLES[name].arrow(TABLES[name].names)
    words = TEXTS + [y for x in expectations for y in x.words.arguments.get("value_set", ())]
    size = max(len(words), len(NUMBERS))

    def values(kind):
        pool = (
            words if pa.types.is_string(kind) else NUMBERS if pa.types.is_integer(kind) else [None]
        )
        return [pool[x % len(pool)] for x in (*range(size), 2)]

    return pa.table({x.name: pa.array(values(x.type), x.type) for x in schema})


def test_the_same_rows_fail_as_in_great_expectations():
    errors = [
        x for x in load_gates(GateScope.TOPOLOGY).expectations if x.severity == Severity.ERROR
    ]
    names = {x.table for x in errors}
    assert names <= {*CONTENT}
    tables = {x: awkward_rows(x, [y for y in errors if y.table == x]) for x in names}
    counted = [x for x in errors if "row_count" in x.words.expect]
    failed = set()
    for gates, rows in ((errors, tables), (counted, {x: y[:0] for x, y in tables.items()})):
        frames = {x: TableRows(to_nullable_pandas(y), TABLE_KEYS[x]) for x, y in rows.items()}
        for gate, result in zip(gates, run_expectations(gates, frames), strict=True):
            found = sum(
                x.get("count_all", 1) for x in unexpected_rows(gate.words, rows[gate.table])
            )
            assert (found, "") == (result.found.failing, result.found.error), gate.words.id
            failed |= {gate.words.id} if found else set()
    assert failed == {x.words.id for x in errors}
