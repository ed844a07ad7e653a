"""Count the predictions that agree with MQ's records, and explain those that do not."""

from collections.abc import Callable, Mapping, Sequence
from datetime import timedelta
from typing import Any, Final, cast

import pandas as pd

from clwl_spark.analyses.conform.causes import (
    HypothesisSearch,
    with_best_hypothesis,
    with_status_events,
)
from clwl_spark.analyses.conform.evidence import (
    DEFAULT_BINDING_TTL,
    evidence_batches,
    gather_evidence,
    with_suspects,
)
from clwl_spark.analyses.conform.hypotheses import build_suppositions
from clwl_spark.analyses.conform.match import (
    AGREES,
    ALL_RECORDS,
    FIRST_SEQ,
    FIRST_TIME,
    RECORD_COUNT,
    ROUTE_FIELDS,
    TALLY_KEY,
    WHY_NOT,
    RecordFilter,
    SkipReason,
    compare_channel_counts,
    count_without_message,
    match_records,
    tally_matches,
)
from clwl_spark.analyses.conform.model import Conformity, Disagreement
from clwl_spark.analyses.conform.observed_sender import ObservedSender
from clwl_spark.errors import InputError
from clwl_spark.rows import Row
from clwl_spark.store.lake import Lake
from clwl_spark.tables import OBSERVED_COUNTS, OBSERVED_ROUTES, OUTCOMES
from clwl_spark.tables import columns as c
from clwl_spark.tables.timestamps import format_timestamp

DEFAULT_EXPLAINED: Final = 20
"""The default number of queue managers whose first disagreement is explained."""


def conform(
    lake: Lake,
    selection: RecordFilter,
    most: int = DEFAULT_EXPLAINED,
    binding_ttl: timedelta = DEFAULT_BINDING_TTL,
) -> Conformity:
    """Compare the predicted destinations with the ones that MQ recorded.

    Args:
        most: the number of queue managers to explain, starting with the most disagreements.
        binding_ttl: the setting with which the lake was routed.

    Raises:
        InputError: the lake has no records, or has not been routed.
    """
    has_routes = lake.exists(OBSERVED_ROUTES.name)
    if not has_routes and not lake.exists(OBSERVED_COUNTS.name):
        raise InputError(
            f"lake {lake.root} has no record of where MQ really sent the messages (neither "
            f"{OBSERVED_ROUTES.name} nor {OBSERVED_COUNTS.name}). Load MQ's activity trace or "
            "channel statistics with `clwl load` first"
        )
    if not lake.exists(OUTCOMES.name):
        raise InputError(
            f"lake {lake.root} has no predictions to compare yet: run clwl route first"
        )
    counts = compare_channel_counts(lake, selection)
    if not has_routes:
        return Conformity(0, 0, 0, [], [], [], [], [], counts)
    pairs = match_records(lake, selection)
    tally = _with_nones(tally_matches(pairs).toPandas())
    compared = tally[tally[WHY_NOT].isna()]
    return Conformity(
        seen=_count_records(tally),
        compared=_count_records(compared),
        agree=_count_records(compared[compared[AGREES].astype(bool)]),
        by_object=_agreement_by(compared, [c.QMGR, c.OBJECT_NAME]),
        by_queue_manager=_agreement_by(compared, [c.QMGR]),
        by_channel=_agreement_by_channel(compared),
        not_compared=_count_skip_reasons(tally, lambda: count_without_message(lake, pairs)),
        first_disagreements=_explain_disagreements(
            lake, _first_disagreements(compared), most, binding_ttl
        ),
        counts=counts,
    )


def agreement_by_qmgr(lake: Lake) -> list[Row]:
    """Count, per queue manager, the routes that MQ recorded and how many were predicted right.

    Grain: one row per queue manager with comparable records, the most disagreements first.

    Raises:
        MissingLakeError: the lake has records but no outcomes.
    """
    if lake.read_or_empty(OBSERVED_ROUTES.name).isEmpty():
        return []
    tally = _with_nones(tally_matches(match_records(lake, ALL_RECORDS)).toPandas())
    return _agreement_by(tally[tally[WHY_NOT].isna()], [c.QMGR])


def _with_nones(tally: pd.DataFrame) -> pd.DataFrame:
    """Replace every kind of pandas and Arrow null with None."""
    columns = {x: [None if pd.isna(y) else y for y in tally[x]] for x in tally}
    return pd.DataFrame(columns, dtype=object)


def _count_records(rows: pd.DataFrame) -> int:
    """Sum the `records` column: the number of observed routes in some aggregated rows."""
    return int(rows[RECORD_COUNT].sum())


def _agreement_by(compared: pd.DataFrame, by: list[str]) -> list[Row]:
    """Count compared and correctly predicted messages by some columns, the most errors first."""
    rows = compared.assign(agree=compared[RECORD_COUNT].where(compared[AGREES].astype(bool), 0))
    sums = rows.groupby(by, dropna=False)[[RECORD_COUNT, "agree"]].sum().reset_index()
    sums = sums.rename(columns={RECORD_COUNT: "compared"})
    documents = [
        {**{x: _none_if_na(row[x]) for x in by}, **{x: int(row[x]) for x in ("compared", "agree")}}
        for row in sums.to_dict("records")
    ]
    return sorted(documents, key=lambda x: (x["agree"] - x["compared"], *(str(x[y]) for y in by)))


def _none_if_na(value: Any) -> Any:  # noqa: ANN401
    return None if pd.isna(value) else value


def _agreement_by_channel(compared: pd.DataFrame) -> list[Row]:
    """Count the predicted, observed and matching messages of each queue manager's channels.

    A record that agrees but names no channel counts for the predicted channel.
    """
    entries: dict[tuple[str, str], Row] = {}
    for row in compared.to_dict("records"):
        agreed = row[c.CHANNEL] if row[AGREES] else None
        seen = row[f"seen_{c.CHANNEL}"] or agreed
        for name, value in (("predicted", row[c.CHANNEL]), ("seen", seen), ("agree", agreed)):
            if value is not None:
                key = {c.QMGR: row[c.QMGR], c.CHANNEL: value}
                entry = entries.setdefault(
                    (row[c.QMGR], value), {**key, "predicted": 0, "seen": 0, "agree": 0}
                )
                entry[name] += int(row[RECORD_COUNT])
    return [entries[key] for key in sorted(entries)]


def _count_skip_reasons(tally: pd.DataFrame, count_missing: Callable[[], int]) -> list[Row]:
    """Count by reason the observed routes not compared with a prediction, most frequent first."""
    sums = tally[tally[WHY_NOT].notna()].groupby(WHY_NOT)[RECORD_COUNT].sum().to_dict()
    missing = SkipReason.NO_OUTCOME.value
    if missing in sums:
        unknown = count_missing()
        sums[SkipReason.NO_MESSAGE.value] = unknown
        sums[missing] -= unknown
    return [
        {c.REASON: reason, "n": int(sums[reason])}
        for reason in sorted(sums, key=lambda x: (-sums[x], x))
        if sums[reason]
    ]


def _first_disagreements(compared: pd.DataFrame) -> list[dict[str, Any]]:
    """Return each queue manager's first mispredicted message, by descending misprediction count."""
    rows = compared[~compared[AGREES].astype(bool)]
    if rows.empty:
        return []
    sums = rows.groupby(c.QMGR)[RECORD_COUNT].sum()
    first: dict[str, dict[str, Any]] = {}
    # The copies of a publication have one put_seq.
    records = cast("list[dict[str, Any]]", rows.to_dict("records"))
    for row in sorted(records, key=lambda x: (x[FIRST_SEQ], *(str(x[y]) for y in TALLY_KEY))):
        first.setdefault(row[c.QMGR], row)
    return [first[x] for x in sorted(first, key=lambda x: (-sums[x], x))]


def _explain_disagreements(
    lake: Lake, first: Sequence[Mapping[str, Any]], limit: int, binding_ttl: timedelta
) -> list[Disagreement]:
    """Describe each queue manager's first mispredicted message; find causes for `limit` of them."""
    looked_into = first[:limit]
    seqs = {x[c.QMGR]: int(x[FIRST_SEQ]) for x in looked_into}
    evidence = gather_evidence(lake, seqs, binding_ttl) if seqs else []
    by_qmgr = {x[c.QMGR]: _unexplained_disagreement(x) for x in first}
    for part in evidence_batches([with_suspects(x, seqs[x.qmgr]) for x in evidence]):
        for x, suppositions in zip(part, build_suppositions(lake.spark, part), strict=True):
            sender = ObservedSender(x, suppositions, seqs[x.qmgr])
            by_qmgr[x.qmgr] = with_best_hypothesis(
                by_qmgr[x.qmgr], sender, HypothesisSearch(sender).ranked()
            )
    return with_status_events(lake, [*by_qmgr.values()])


def _unexplained_disagreement(row: Mapping[str, Any]) -> Disagreement:
    """Build the record of a message that MQ routed other than predicted, with a blank cause."""
    at = row[FIRST_TIME]
    return Disagreement(
        qmgr=row[c.QMGR],
        put_seq=int(row[FIRST_SEQ]),
        put_time=None if at is None or pd.isna(at) else format_timestamp(_aware_datetime(at)),
        object_name=row[c.OBJECT_NAME],
        predicted={x: _json_value(row[x]) for x in ROUTE_FIELDS},
        seen={x: _json_value(row[f"seen_{x}"]) for x in ROUTE_FIELDS},
        cause="",
        why="",
    )


def _aware_datetime(at: Any) -> Any:  # noqa: ANN401
    """Convert a timestamp to a datetime with a time zone, assuming UTC if it has none."""
    timestamp = pd.Timestamp(at)
    return (timestamp.tz_localize("UTC") if timestamp.tzinfo is None else timestamp).to_pydatetime()


def _json_value(value: Any) -> Any:  # noqa: ANN401
    """Convert a pandas cell for JSON: NaN becomes None, and a number becomes an int."""
    if value is None or (isinstance(value, float) and pd.isna(value)):
        return None
    return int(value) if isinstance(value, (int, float)) else value
