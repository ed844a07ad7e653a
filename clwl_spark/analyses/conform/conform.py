"""Predictions beside what was seen: how many agree, and why the others do not."""

from collections.abc import Callable, Mapping, Sequence
from datetime import timedelta
from typing import Any, Final, cast

import pandas as pd

from clwl_spark.analyses.conform.causes import Trials, explained, with_events
from clwl_spark.analyses.conform.evidence import TTL, gathered, in_parts, with_suspects
from clwl_spark.analyses.conform.hypotheses import supposed
from clwl_spark.analyses.conform.match import (
    AGREES,
    ALL,
    FIRST_SEQ,
    FIRST_TIME,
    GROUP,
    MESSAGES_OF,
    TOLD,
    WHY_NOT,
    RecordFilter,
    SkipReason,
    counted,
    lost,
    matched,
    tallied,
)
from clwl_spark.analyses.conform.model import Conformity, Disagreement, Document
from clwl_spark.analyses.conform.observed_sender import ObservedSender
from clwl_spark.errors import InputError
from clwl_spark.store.lake import Lake
from clwl_spark.tables import OBSERVED_COUNTS, OBSERVED_ROUTES, OUTCOMES
from clwl_spark.tables import columns as c
from clwl_spark.tables.timestamps import moment_text

LOOKED_INTO: Final = 20
"""Queue managers whose first disagreement is explained, unless more are asked for."""


def conform(
    lake: Lake, wanted: RecordFilter, most: int = LOOKED_INTO, binding_ttl: timedelta = TTL
) -> Conformity:
    """Hold what was foretold against what was seen.

    Args:
        lake: routed, with `observed_routes` or `observed_counts`.
        wanted: which records.
        most: queue managers whose first disagreement is explained, those with most of them.
        binding_ttl: that the lake was routed with.

    Raises:
        InputError: nothing was seen, or nothing was routed.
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
    counts = counted(lake, wanted)
    if not has_routes:
        return Conformity(0, 0, 0, [], [], [], [], [], counts)
    pairs = matched(lake, wanted)
    tally = _with_nones(tallied(pairs).toPandas())
    compared = tally[tally[WHY_NOT].isna()]
    return Conformity(
        seen=_sum(tally),
        compared=_sum(compared),
        agree=_sum(compared[compared[AGREES].astype(bool)]),
        by_object=_agreeing(compared, [c.QMGR, c.OBJECT_NAME]),
        by_queue_manager=_agreeing(compared, [c.QMGR]),
        by_channel=_by_channel(compared),
        not_compared=_not_compared(tally, lambda: lost(lake, pairs)),
        first_disagreements=_explained(lake, _first_per_qmgr(compared), most, binding_ttl),
        counts=counts,
    )


def agreement(lake: Lake) -> list[Document]:
    """How many messages went where they were foretold to, without looking into the others.

    Grain: one row per queue manager that has records which can be compared: qmgr, compared, agree;
    the one with most disagreements first. None where nothing was recorded.

    Args:
        lake: where `observed_routes` are, and outcomes.

    Raises:
        MissingLakeError: there are records, and no table of outcomes.
    """
    if lake.read_or_empty(OBSERVED_ROUTES.name).isEmpty():
        return []
    tally = _with_nones(tallied(matched(lake, ALL)).toPandas())
    return _agreeing(tally[tally[WHY_NOT].isna()], [c.QMGR])


def _with_nones(tally: pd.DataFrame) -> pd.DataFrame:
    """Without the differences that Arrow's and pandas' nulls make."""
    columns = {x: [None if pd.isna(y) else y for y in tally[x]] for x in tally}
    return pd.DataFrame(columns, dtype=object)


def _sum(rows: pd.DataFrame) -> int:
    return int(rows[MESSAGES_OF].sum())


def _agreeing(compared: pd.DataFrame, by: list[str]) -> list[Document]:
    """Grain: one row per key: compared and agree, the least agreeing first."""
    rows = compared.assign(agree=compared[MESSAGES_OF].where(compared[AGREES].astype(bool), 0))
    sums = rows.groupby(by, dropna=False)[[MESSAGES_OF, "agree"]].sum().reset_index()
    sums = sums.rename(columns={MESSAGES_OF: "compared"})
    documents = [
        {**{x: _none_if_na(row[x]) for x in by}, **{x: int(row[x]) for x in ("compared", "agree")}}
        for row in sums.to_dict("records")
    ]
    return sorted(documents, key=lambda x: (x["agree"] - x["compared"], *(str(x[y]) for y in by)))


def _none_if_na(value: Any) -> Any:  # noqa: ANN401
    return None if pd.isna(value) else value


def _by_channel(compared: pd.DataFrame) -> list[Document]:
    """Grain: one row per queue manager and channel; a record that agrees has gone by its own."""
    entries: dict[tuple[str, str], Document] = {}
    for row in compared.to_dict("records"):
        own = row[c.CHANNEL] if row[AGREES] else None
        seen = row[f"seen_{c.CHANNEL}"] or own
        for name, value in (("predicted", row[c.CHANNEL]), ("seen", seen), ("agree", own)):
            if value is not None:
                key = {c.QMGR: row[c.QMGR], c.CHANNEL: value}
                entry = entries.setdefault(
                    (row[c.QMGR], value), {**key, "predicted": 0, "seen": 0, "agree": 0}
                )
                entry[name] += int(row[MESSAGES_OF])
    return [entries[key] for key in sorted(entries)]


def _not_compared(tally: pd.DataFrame, without: Callable[[], int]) -> list[Document]:
    """Grain: one row per reason."""
    sums = tally[tally[WHY_NOT].notna()].groupby(WHY_NOT)[MESSAGES_OF].sum().to_dict()
    missing = SkipReason.NO_OUTCOME.value
    if missing in sums:
        unknown = without()
        sums[SkipReason.NO_MESSAGE.value] = unknown
        sums[missing] -= unknown
    return [
        {c.REASON: reason, "n": int(sums[reason])}
        for reason in sorted(sums, key=lambda x: (-sums[x], x))
        if sums[reason]
    ]


def _first_per_qmgr(compared: pd.DataFrame) -> list[dict[str, Any]]:
    """The first disagreement of each queue manager, of those with most of them first."""
    rows = compared[~compared[AGREES].astype(bool)]
    if rows.empty:
        return []
    sums = rows.groupby(c.QMGR)[MESSAGES_OF].sum()
    first: dict[str, dict[str, Any]] = {}
    # The copies of a publication have one put_seq.
    records = cast("list[dict[str, Any]]", rows.to_dict("records"))
    for row in sorted(records, key=lambda x: (x[FIRST_SEQ], *(str(x[y]) for y in GROUP))):
        first.setdefault(row[c.QMGR], row)
    return [first[x] for x in sorted(first, key=lambda x: (-sums[x], x))]


def _explained(
    lake: Lake, first: Sequence[Mapping[str, Any]], most: int, binding_ttl: timedelta
) -> list[Disagreement]:
    """The first disagreements; those of the first so many with what explains them."""
    looked_into = first[:most]
    seqs = {x[c.QMGR]: int(x[FIRST_SEQ]) for x in looked_into}
    evidence = gathered(lake, seqs, binding_ttl) if seqs else []
    by_qmgr = {x[c.QMGR]: _ends(x) for x in first}
    for part in in_parts([with_suspects(x, seqs[x.qmgr]) for x in evidence]):
        for x, own in zip(part, supposed(lake.spark, part), strict=True):
            sender = ObservedSender(x, own, seqs[x.qmgr])
            by_qmgr[x.qmgr] = explained(by_qmgr[x.qmgr], sender, Trials(sender).ranked())
    return with_events(lake, [*by_qmgr.values()])


def _ends(row: Mapping[str, Any]) -> Disagreement:
    """A disagreement before it is explained."""
    at = row[FIRST_TIME]
    return Disagreement(
        qmgr=row[c.QMGR],
        put_seq=int(row[FIRST_SEQ]),
        put_time=None if at is None or pd.isna(at) else moment_text(_zoned(at)),
        object_name=row[c.OBJECT_NAME],
        predicted={x: _number(row[x]) for x in TOLD},
        seen={x: _number(row[f"seen_{x}"]) for x in TOLD},
        cause="",
        why="",
    )


def _zoned(at: Any) -> Any:  # noqa: ANN401
    moment = pd.Timestamp(at)
    return (moment.tz_localize("UTC") if moment.tzinfo is None else moment).to_pydatetime()


def _number(value: Any) -> Any:  # noqa: ANN401
    if value is None or (isinstance(value, float) and pd.isna(value)):
        return None
    return int(value) if isinstance(value, (int, float)) else value
