"""An index finds the same rows as a scan."""

import pyarrow as pa
import pytest

from clwl_spark.snapshots.row_finder import SCANS_BEFORE_INDEX, RowFinder

pytestmark = pytest.mark.quick

NAMES = ["b", "A", None, "B", "", "A"]


@pytest.mark.parametrize(
    ("names", "any_case", "values", "expected"),
    [
        (NAMES, False, ["B", "A"], [1, 3, 5]),
        (NAMES, True, ["B", "GONE"], [0, 3]),
        (NAMES, False, [""], [4]),
        (NAMES, True, ["GONE"], []),
        ([], False, ["A"], []),
    ],
)
def test_the_same_rows_are_found_before_and_after_indexing(names, any_case, values, expected):
    rows = pa.table({"name": pa.array(names, pa.string()), "at": range(len(names))})
    finder = RowFinder(rows, "name", any_case)
    for _ in range(SCANS_BEFORE_INDEX + 2):
        assert finder.find(values)["at"].to_pylist() == expected
