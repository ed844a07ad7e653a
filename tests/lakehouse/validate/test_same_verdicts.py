"""An expectation gives the same verdict on a table in memory and on a DataFrame."""

import time
from datetime import UTC, datetime

import pyarrow as pa
import pytest

from clwl_spark.lakehouse.validate.expectations import TableRows, run_expectations
from clwl_spark.lakehouse.validate.results import Severity
from clwl_spark.lakehouse.validate.suites import Expectation, ExpectationWords
from clwl_spark.spark.frames import frame_from_arrow

pytestmark = pytest.mark.full

TIMES = [datetime(2026, 9, 14, x, tzinfo=UTC) for x in (7, 8, 9)]
ROWS = pa.table(
    {
        "id": pa.array([1, 2, 3, 4], pa.int64()),
        "weight": pa.array([50, 25, None, 1], pa.int32()),
        "name": ["A", "BB", "C", None],
        "local": [True, False, None, True],
        "at": pa.array([*TIMES, None], pa.timestamp("us", "UTC")),
    }
)
SEVEN, NINE = "2026-09-14T09:00:00+02:00", "2026-09-14T09:00:00Z"
CASES = [
    ("values_to_be_of_type", "weight", {"type_": "IntegerType"}, "PASSED"),
    ("values_to_be_of_type", "weight", {"type_": "int32"}, "PASSED"),
    ("values_to_be_of_type", "weight", {"type_": "LongType"}, "FAILED"),
    ("values_to_be_of_type", "weight", {"type_": "IntergerType"}, "ERROR"),
    ("values_to_be_of_type", "name", {"type_": "StringType"}, "PASSED"),
    ("values_to_be_of_type", "name", {"type_": "str"}, "PASSED"),
    ("values_to_be_of_type", "local", {"type_": "BooleanType"}, "PASSED"),
    ("values_to_be_of_type", "at", {"type_": "TimestampType"}, "PASSED"),
    ("values_to_be_in_type_list", "id", {"type_list": ["IntegerType", "LongType"]}, "PASSED"),
    ("values_to_be_in_type_list", "id", {"type_list": ["StringType"]}, "FAILED"),
    ("values_to_be_between", "at", {"min_value": SEVEN, "max_value": NINE}, "PASSED"),
    ("values_to_be_between", "at", {"min_value": SEVEN, "strict_min": True}, "FAILED"),
    ("values_to_be_between", "at", {"min_value": "2026-09-14T07:00:00"}, "PASSED"),
    ("values_to_be_between", "at", {"max_value": "2026-09-14T08:59:00"}, "FAILED"),
    ("values_to_be_between", "at", {"min_value": "2026-09-14"}, "PASSED"),
    ("min_to_be_between", "at", {"min_value": SEVEN, "max_value": SEVEN}, "PASSED"),
    ("max_to_be_between", "at", {"min_value": NINE, "max_value": NINE}, "PASSED"),
    ("max_to_be_between", "at", {"max_value": "2026-09-14T08:59:00"}, "FAILED"),
    ("values_to_be_in_set", "at", {"value_set": [SEVEN, "2026-09-14T08:00Z", NINE]}, "PASSED"),
    ("values_to_not_be_in_set", "at", {"value_set": [SEVEN]}, "FAILED"),
    ("distinct_values_to_contain_set", "at", {"value_set": [SEVEN]}, "PASSED"),
    ("unique_value_count_to_be_between", "at", {"min_value": 3, "max_value": 3}, "PASSED"),
    ("values_to_be_unique", "at", {}, "PASSED"),
    ("values_to_be_between", "weight", {"min_value": 1, "max_value": 50}, "PASSED"),
    ("mean_to_be_between", "weight", {"min_value": 25, "max_value": 26}, "PASSED"),
    ("values_to_be_in_set", "local", {"value_set": [True]}, "FAILED"),
    ("value_lengths_to_equal", "name", {"value": 1}, "FAILED"),
    ("values_to_match_regex", "name", {"regex": "^[A-C]+$"}, "PASSED"),
]


@pytest.fixture
def _in_tokyo():
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("TZ", "Asia/Tokyo")
        time.tzset()
        yield
    time.tzset()


@pytest.mark.usefixtures("_in_tokyo")
@pytest.mark.parametrize("in_memory", [True, False])
def test_verdicts(spark, in_memory):
    gates = [
        ExpectationWords(
            id=str(at), title="t", expect=f"expect_column_{kind}", arguments={"column": x, **more}
        )
        for at, (kind, x, more, _) in enumerate(CASES)
    ]
    frame = frame_from_arrow(spark, ROWS)
    rows = TableRows.in_memory(ROWS, ("id",))
    rows = rows if in_memory else TableRows(frame, rows.keys, frame.schema)
    expectations = [Expectation(x, "ours", "rows", Severity.ERROR, "") for x in gates]
    results = zip(CASES, run_expectations(expectations, {"rows": rows}), strict=True)
    assert [(case, x.found) for case, x in results if x.verdict != case[-1]] == []
