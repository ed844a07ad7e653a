"""Convert the results of the `OpenLake` methods that return a single pandas DataFrame."""

from typing import Final

import pandas as pd

from clwl_spark.api.conversions import rows_to_pandas
from clwl_spark.api.results import ROUTE
from clwl_spark.cli.commands.snapshots import SnapshotList
from clwl_spark.cli.screen.cells import rows_by_column
from clwl_spark.lakehouse.questions.asking import QueryAnswer
from clwl_spark.routing.paths.put_plans import EXPECTED_SHARE
from clwl_spark.rows import optional_json, pick, without_keys
from clwl_spark.snapshots.comparison import WRITABLE
from clwl_spark.tables import columns as c
from clwl_spark.tools.separation.separation import Separation
from clwl_spark.tools.shared.expected_shares import MESSAGE_COUNT, SHARE
from clwl_spark.tools.shares.lake_shares import SharesResult
from clwl_spark.tools.what_if.sweep import SweepResult
from clwl_spark.tools.where.command import WhereResult

_SNAPSHOT: Final = (
    "snapshot_id", "valid_from", "status", "being_written", "source", "base", "loaded_at",
)  # fmt: skip
_HOP: Final = (
    c.MESSAGE_ID, "hop", c.QMGR, c.PUT_SEQ, c.OBJECT_NAME, c.OBJECT_QMGR, c.DEST_QMGR, c.CHANNEL,
    c.XMITQ, "way", "state", "why",
)  # fmt: skip
_OBJECT: Final = (c.OBJECT_NAME, MESSAGE_COUNT, c.KIND, c.REASON)
_ROUTE: Final = (*ROUTE[:-1], "step", SHARE, EXPECTED_SHARE)
_CASE: Final = (
    "case", "part", "name", "to", "messages_waiting", "messages_not_put", "messages_moved",
    "requests_hit", "requests_stranded", "verdict", "messages_harmed", "flows_harmed", "overloaded",
    "loads",
)  # fmt: skip


def snapshots_frame(result: SnapshotList) -> pd.DataFrame:
    """Return a pandas DataFrame of the snapshots, with a column for each table's row count."""
    rows = [{**{x: getattr(one, x) for x in _SNAPSHOT}, **one.rows} for one in result.snapshots]
    return rows_to_pandas(rows, (*_SNAPSHOT, *WRITABLE))


def shares_frame(result: SharesResult) -> pd.DataFrame:
    """Return a pandas DataFrame with each route's share of the messages put to each queue."""
    rows = [
        {**pick(request, _OBJECT), **route}
        for request in result.balance.requests
        for route in request["routes"] or [dict.fromkeys(_ROUTE)]
    ]
    return rows_to_pandas(rows, (*_OBJECT, *_ROUTE))


def sweep_frame(result: SweepResult) -> pd.DataFrame:
    """Return a pandas DataFrame with each simulated outage and its effect on messages."""
    rows = [
        case.to_json() | {"case": str(x), "part": str(x.part), "name": x.name, "to": x.to}
        for case in result.cases
        for x in case.survival.case
    ]
    totals = without_keys(result.to_json(), ["cases"])
    return _with_attrs(rows_to_pandas(rows, _CASE), **totals)


def answer_frame(answer: QueryAnswer) -> pd.DataFrame:
    """Return a built-in query's rows as a pandas DataFrame, with its description in `attrs`."""
    result, question = answer.result, answer.result.question
    frame = rows_to_pandas(rows_by_column(result), result.columns)
    return _with_attrs(
        frame,
        question=question.question,
        answers=question.answers,
        more=result.more,
        note=result.note or None,
        period=optional_json(result.period),
    )


def where_frame(result: WhereResult) -> pd.DataFrame:
    """Convert the result of `clwl where` to a pandas DataFrame, one row per message and hop."""
    hops = ({**hop, c.MESSAGE_ID: x[c.MESSAGE_ID]} for x in result.messages for hop in x["hops"])
    return _with_attrs(rows_to_pandas(hops, _HOP), summary=[x["summary"] for x in result.messages])


def separation_frame(result: Separation) -> pd.DataFrame:
    """Return a pandas DataFrame of the queues that share each channel and transmission queue."""
    frame = pd.DataFrame(result.lines)
    return _with_attrs(frame, lines=result.lines_total, queues=list(result.queues))


def _with_attrs(frame: pd.DataFrame, **attrs: object) -> pd.DataFrame:
    frame.attrs.update(attrs.items())
    return frame
