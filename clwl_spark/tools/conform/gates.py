"""Run the quality gates that compare MQ's recorded counts and routes with the predictions.

The counts, and the outcomes as aggregated for them, must fit in the driver's memory.
"""

import time
from dataclasses import replace
from typing import Final

import pandas as pd
import pyarrow as pa
from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from clwl_spark.lakehouse.counts.covered_period import covered_period
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.validate.counts import EDGE_MICROS, compare_counts
from clwl_spark.lakehouse.validate.evaluate import GateInput
from clwl_spark.lakehouse.validate.report_store import record_report
from clwl_spark.lakehouse.validate.results import GateScope, Subject, ValidationReport
from clwl_spark.lakehouse.validate.routed_counts import count_routed
from clwl_spark.lakehouse.validate.validate import ValidationSettings, evaluate_gates
from clwl_spark.lakehouse.validate.views import SnapshotRows, to_nullable_pandas
from clwl_spark.rows import Row
from clwl_spark.snapshots.views import DEFAULT_OBSERVER
from clwl_spark.spark.frames import frame_from_arrow, to_arrow
from clwl_spark.tables import OBSERVED_COUNTS, OBSERVED_ROUTES, OUTCOMES
from clwl_spark.tables import columns as c
from clwl_spark.tables.timestamps import optional_epoch_micros, to_epoch_micros
from clwl_spark.time_options import ALL_TIME
from clwl_spark.tools.conform.conform import conform
from clwl_spark.tools.conform.match import RecordFilter
from clwl_spark.tools.conform.model import Conformity

_DEFAULT: Final = ValidationSettings()
COMPARISONS: Final = "comparisons"
CONFORMITY: Final = "conformity"
_ROWS: Final = "observed_rows"
_TIMES: Final = ("from_time", "to_time")
_COUNT_COLUMNS: Final = ("messages", "expected", "lowest", "highest")
_SCHEMA: Final = pa.schema(
    [
        *(
            (name, pa.string())
            for name in (c.QMGR, c.OBJECT_TYPE, c.OBJECT_NAME, c.REMOTE_QMGR, *_TIMES)
        ),
        *((name, pa.int64()) for name in _COUNT_COLUMNS),
        ("cause", pa.string()),
        ("detail", pa.string()),
    ]
)
_AGREEMENT: Final = pa.schema(
    [
        (c.QMGR, pa.string()),
        *((name, pa.int64()) for name in ("compared", "agree", "valid")),
        ("least", pa.float64()),
    ]
)
_SHARES: Final = pa.schema([(name, pa.string()) for name in (c.QMGR, c.OBJECT_NAME, "text")])
_ROW_COUNTS: Final = pa.schema([("name", pa.string()), ("counted", pa.int64())])


def validate_observed(lake: Lake, options: ValidationSettings = _DEFAULT) -> ValidationReport:
    """Run the quality gates that compare MQ's counts and routes with predictions; store results.

    Raises:
        SettingsError: a suite is invalid.
        MissingLakeError: the lake has neither observed table, or has no outcomes.
    """
    gates = options.load_gates(GateScope.OBSERVED)
    started = time.monotonic()
    observed = _read_counts(lake)
    counts = to_arrow(observed)
    conformity = _compare_routes(lake)
    tables = _gate_tables(lake, counts, conformity, options.least_agreement)
    frames = {name: frame_from_arrow(lake.spark, table) for name, table in tables.items()}
    rows = SnapshotRows({OBSERVED_COUNTS.name: counts}, {OBSERVED_COUNTS.name: observed})
    inputs = GateInput(lake, tables, frames, (), {})  # These gates need no views or indexes.
    subject = Subject(GateScope.OBSERVED, "observed counts")
    report = evaluate_gates(subject, gates, rows, inputs, options, started)
    notes = (*report.notes, *conformity.threshold_notes(options.least_agreement))
    return record_report(lake, replace(report, period=covered_period(lake), notes=notes))


def _read_counts(lake: Lake) -> DataFrame:
    """Read the `observed_counts` whose whole interval is in the lake's period.

    The table may be absent if the lake has `observed_routes`.

    `lake.span` is that period, and either of its ends can be open.
    """
    has_routes = lake.exists(OBSERVED_ROUTES.name)
    counts = (lake.read_or_empty if has_routes else lake.read)(OBSERVED_COUNTS.name)
    if lake.span.since:
        counts = counts.where(F.col("from_time") >= F.lit(lake.span.since))
    return counts.where(F.col("to_time") <= F.lit(lake.span.until)) if lake.span.until else counts


def _gate_tables(
    lake: Lake, counts: pa.Table, conformity: Conformity, least: float
) -> dict[str, pa.Table]:
    """Build the tables that observed.yml describes and its gates query, by name.

    `least` is the share of the compared messages that must conform. Each row of `conformity`
    repeats it, for the gates to query.
    """
    shares = [
        difference.to_json() for difference in conformity.differences if difference.kind == "share"
    ]
    invalid = conformity.nonconforming
    # The row for all queue managers together has DEFAULT_OBSERVER as its name.
    invalid[DEFAULT_OBSERVER] = invalid.total()
    total: Row = {
        c.QMGR: DEFAULT_OBSERVER,
        "compared": conformity.compared,
        "agree": conformity.agree,
    }
    agreeing = [
        row | {"valid": max(row["compared"] - invalid[row[c.QMGR]], 0), "least": least}
        for row in (total, *conformity.by_queue_manager)
        if conformity.compared
    ]
    # The table _ROWS tells the gates how many counts and compared routes there are.
    row_counts = {OBSERVED_COUNTS.name: counts.num_rows, OBSERVED_ROUTES.name: conformity.compared}
    return {
        COMPARISONS: count_comparisons(lake, counts),
        CONFORMITY: pa.Table.from_pylist(agreeing, _AGREEMENT),
        "share_differences": pa.Table.from_pylist(shares, _SHARES),
        _ROWS: pa.table([[*row_counts], [*row_counts.values()]], schema=_ROW_COUNTS),
    }


def _compare_routes(lake: Lake) -> Conformity:
    """Compare the recorded routes of the lake's period with the predictions."""
    if lake.read_or_empty(OBSERVED_ROUTES.name).isEmpty():
        return Conformity(0, 0, 0, [], [], [], [])
    # This raises an error if the lake has no outcomes.
    lake.expect(OUTCOMES.name)
    # Earlier puts explain the turns and bindings, so only the records are limited to the period.
    records = RecordFilter(
        since=optional_epoch_micros(lake.span.since),
        until=to_epoch_micros(lake.span.until) - 1 if lake.span.until else None,
    )
    # The gates need only the counts, so no disagreement is explained.
    return conform(replace(lake, span=ALL_TIME), records, 0)


def count_comparisons(lake: Lake, counts: pa.Table) -> pa.Table:
    """Compare each of MQ's message counts with its predicted range, and name a difference's cause.

    Grain: one row per complete count, with expected, lowest, highest, cause and detail.
    """
    usable = _complete_counts(to_nullable_pandas(counts))
    whole = replace(lake, span=ALL_TIME)  # MQ can count a put from just before an interval.
    # The routed messages are counted between the edges of MQ's intervals. MQ can count a put near
    # an edge in the neighbouring interval, and EDGE_MICROS is the margin for that.
    ends = pd.concat([usable[name] for name in _TIMES]).unique().tolist()
    edges = sorted({at + offset for at in ends for offset in (-EDGE_MICROS, 0, EDGE_MICROS)})
    table = compare_counts(usable, count_routed(whole, edges))
    for name in _TIMES:
        table[name] = pd.to_datetime(table[name], unit="us").dt.strftime("%Y-%m-%dT%H:%M:%SZ")
    table = table.astype(dict.fromkeys(_COUNT_COLUMNS, "int64"))
    table["detail"] = [
        f"{messages:,} counted, {expected:,} expected; "
        f"random variation and cluster traffic explain {lowest:,} to {highest:,}"
        for messages, expected, lowest, highest in table[[*_COUNT_COLUMNS]].to_numpy()
    ]
    return pa.Table.from_pandas(table[_SCHEMA.names], schema=_SCHEMA, preserve_index=False)


def _complete_counts(counts: pd.DataFrame) -> pd.DataFrame:
    """Drop MQ's message counts with null fields or empty intervals; use microsecond times.

    Of duplicate counts, the greatest is kept.
    """
    needed = [c.QMGR, c.OBJECT_TYPE, c.OBJECT_NAME, "messages", *_TIMES]
    usable = counts.dropna(subset=needed).fillna({c.REMOTE_QMGR: ""})
    for name in _TIMES:
        times = pd.to_datetime(usable[name], utc=True).dt.tz_localize(None)
        # pandas 1.5 would ignore the unit in `astype`, and keep nanoseconds.
        usable[name] = times.to_numpy("datetime64[us]").astype("int64")
    usable = usable[usable["from_time"] < usable["to_time"]]
    greatest_first = usable.sort_values("messages", ascending=False)
    return greatest_first.drop_duplicates(subset=list(OBSERVED_COUNTS.keys)).sort_index()
