"""Apply `mostly` to messages in the views whose rows each stand for several of them.

Great Expectations counts rows. It still finds the unexpected ones, and they are weighted here.
"""

from collections.abc import Sequence
from typing import Any, Final

import pandas as pd
from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from clwl_spark.lakehouse.validate.conditions import columns_used
from clwl_spark.lakehouse.validate.library import ExpectationValidationResult, GxExpectation
from clwl_spark.lakehouse.validate.results import KEPT_ROWS
from clwl_spark.lakehouse.validate.suites import Expectation
from clwl_spark.mq.text.lists import among

WEIGHT: Final = "messages"
FAILING_GROUPS: Final = "unexpected_groups"
"""The key in a result's `details` for the number of groups that the unexpected messages form."""
_COUNTING_VIEWS: Final = ("traffic", "hop_traffic", "dispositions_per_hour", "waits")
_SUMS: Final = frozenset({WEIGHT, "bytes"})
_COMPARES_ROWS: Final = ("_unique", "_increasing", "_decreasing", "_z_scores_to_be_less_than")
_CHECKS_TYPE: Final = ("_of_type", "_in_type_list")
_ROW_STATISTICS: Final = ("_mean_", "_median_", "_quantile_", "_stdev_", "_most_common_", "_kl_")
_IGNORED_NULLS: Final = {
    "both_values_are_missing": "all",
    "all_values_are_missing": "all",
    "either_value_is_missing": "any",
    "any_value_is_missing": "any",
}


def is_share_of_messages(expectation: Expectation) -> bool:
    """Return whether an expectation's `mostly` is a share of messages, and not of rows."""
    definition = expectation.words
    has_tolerance = float(definition.arguments.get("mostly") or 1) < 1
    is_per_row = not definition.expect.endswith((*_COMPARES_ROWS, *_CHECKS_TYPE))
    return has_tolerance and is_per_row and _describes_messages(expectation)


def is_unweighted_statistic(expectation: Expectation) -> bool:
    """Return whether a mean or the like is taken over rows that stand for several messages."""
    is_statistic = any(part in expectation.words.expect for part in _ROW_STATISTICS)
    return is_statistic and _describes_messages(expectation)


def _describes_messages(expectation: Expectation) -> bool:
    """Return whether an expectation is about what a view's messages are, and not about a sum."""
    columns = [column for _, column in expectation.words.columns]
    return expectation.table in _COUNTING_VIEWS and _SUMS.isdisjoint(columns)


def merge_equal_rows(expectation: Expectation, frame: DataFrame, keys: Sequence[str]) -> DataFrame:
    """Sum the rows that look the same to an expectation, so that few reach the driver."""
    used = {use.column for use in columns_used(expectation) or ()}
    if not used or WEIGHT in used:
        return frame
    kept = among(frame.columns, {*used, *keys})
    return frame.groupBy(*kept).agg(F.sum(WEIGHT).alias(WEIGHT))


def without_ignored_rows(
    expectation: Expectation, native: GxExpectation, frame: pd.DataFrame | DataFrame
) -> pd.DataFrame | DataFrame:
    """Drop the rows with nulls that Great Expectations leaves out of `mostly`."""
    how: Any = _IGNORED_NULLS.get(getattr(native, "ignore_row_if", "any_value_is_missing"))
    is_about_nulls = str(getattr(native, "map_metric", "")).endswith("null")
    if how is None or is_about_nulls:
        return frame
    return frame.dropna(how=how, subset=[column for _, column in expectation.words.columns])


def weigh(validation: ExpectationValidationResult, total: float, mostly: float) -> None:
    """Restate a result that lists all of its unexpected rows, in terms of `total` messages."""
    rows = validation.result.get("partial_unexpected_index_list") or []
    rows = sorted(rows, key=lambda row: row[WEIGHT], reverse=True)
    unexpected = float(sum(row[WEIGHT] for row in rows))
    share = unexpected / total if total else 0.0

    # Rounding keeps a share that is exactly at the limit from failing.
    validation.success = round(1 - share, 12) >= mostly
    validation.result = {
        "element_count": round(total),
        "unexpected_count": round(unexpected),
        "unexpected_percent": 100 * share,
        "partial_unexpected_index_list": rows[:KEPT_ROWS],
        "details": {FAILING_GROUPS: len(rows)},
    }
