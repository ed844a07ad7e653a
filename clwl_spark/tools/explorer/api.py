"""The JSON API. Each endpoint runs one command or query in a worker thread."""

import asyncio
import json
import re
from collections.abc import AsyncIterator, Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, replace
from http import HTTPStatus
from threading import BoundedSemaphore
from typing import Annotated, Any, Final, TypeVar

import structlog
from fastapi import APIRouter, Depends, HTTPException, Query, Request
from fastapi.responses import Response, StreamingResponse
from pyspark.sql import SparkSession

from clwl_spark.errors import ClwlError, InputError, UsageError
from clwl_spark.lakehouse.context import Context
from clwl_spark.lakehouse.summary.skipped_snapshots import skipped_json, watching_skipped
from clwl_spark.mq import commands
from clwl_spark.mq.vocabulary import REASON_TEXTS, STATUS_TIERS
from clwl_spark.rows import HasJson
from clwl_spark.spark.embedded import queries_released
from clwl_spark.spark.filesystem.locations import without_secrets
from clwl_spark.spark.materialize import releasing
from clwl_spark.time_options import TimeSpan
from clwl_spark.tools.diagnose.diagnose import Symptom, check_recognized, diagnose_evidence
from clwl_spark.tools.diagnose.estate import diagnose_snapshot, examine_estate, known_observer
from clwl_spark.tools.diagnose.files import evidence_files
from clwl_spark.tools.diagnose.result import Diagnosis
from clwl_spark.tools.explain import command as explain
from clwl_spark.tools.explorer import objects, queries
from clwl_spark.tools.explorer.actions import suggest_actions
from clwl_spark.tools.explorer.flows import (
    check_changes,
    draw_flows,
    draw_routed,
    explain_change,
    find_dependents,
    put_path,
    trace_change,
)
from clwl_spark.tools.explorer.routed import chart_hosts, list_messages
from clwl_spark.tools.explorer.schemas import responses
from clwl_spark.tools.explorer.search import explain_code, search
from clwl_spark.tools.report.traffic import period_traffic
from clwl_spark.tools.review.inputs import review_snapshots, review_text
from clwl_spark.tools.trace import command as trace
from clwl_spark.tools.what_if import command as what_if
from clwl_spark.tools.where import command as where

_HEARTBEAT_SECONDS: Final = 0.25
_Result = TypeVar("_Result")


class RequestThreads:
    """Threads with a bounded queue and a time limit, so that a slow request blocks no others."""

    def __init__(self, spark: SparkSession, threads: int, queue: int, seconds: float) -> None:
        self._spark = spark
        self._pool = ThreadPoolExecutor(threads, "explorer")
        self._slots = BoundedSemaphore(threads + queue)
        self._seconds = seconds

    def submit(self, work: Callable[[], _Result]) -> "asyncio.Task[_Result]":
        """Queue work for a request on the thread pool, or fail with HTTP 503 if the queue is full.

        The task fails with status 504 at the time limit. Work that has not started is then
        dropped. A thread cannot be killed, so work that has started keeps its slot until it ends.
        """
        if not self._slots.acquire(blocking=False):
            message = "the server is busy; try again in a moment"
            raise HTTPException(HTTPStatus.SERVICE_UNAVAILABLE, message, {"Retry-After": "2"})
        future = self._pool.submit(self._run, work)
        future.add_done_callback(lambda _: self._slots.release())
        return asyncio.create_task(self._limited(asyncio.wrap_future(future)))

    def _run(self, work: Callable[[], _Result]) -> _Result:
        """Call `work`, and then release the Spark queries and cached DataFrames that it left."""
        with queries_released(self._spark), releasing():
            return work()

    async def _limited(self, future: "asyncio.Future[_Result]") -> _Result:
        """Await a result, or fail with HTTP 504 at the time limit."""
        try:
            return await asyncio.wait_for(future, self._seconds)
        except TimeoutError:
            message = (
                f"no answer within {self._seconds:g} seconds; try again, run the clwl command "
                "instead, or restart clwl serve with a larger --timeout"
            )
            raise HTTPException(HTTPStatus.GATEWAY_TIMEOUT, message) from None

    def close(self) -> None:
        """Drop the queued work, without waiting for the work that is running."""
        self._pool.shutdown(wait=False, cancel_futures=True)


@dataclass(frozen=True, slots=True)
class Explorer:
    """What the endpoints work with.

    Attributes:
        context: the lake, long-lived.
        arguments: the options that make a `clwl` command use the same lake.
        workers: run the requests.
        replays: run the exact replays, which would otherwise starve the requests.
    """

    context: Context
    arguments: Sequence[str]
    workers: RequestThreads
    replays: RequestThreads

    def during(self, period: queries.Period) -> "Explorer":
        """Return a copy that reads only a request's period, or fail with HTTP 400."""
        try:
            span = TimeSpan.parse(period.since or None, period.until or None, self.context.zone)
        except UsageError as error:
            raise HTTPException(HTTPStatus.BAD_REQUEST, str(error)) from error
        return replace(self, context=self.context.during(span))

    async def answer(self, query: Callable[[Context], HasJson], **extra: object) -> Response:
        """Run a query on a worker thread and return its JSON response, or raise `HTTPException`."""
        # `extra` has further keys for the response.
        text = await self.workers.submit(lambda: self.run(query, self.context, **extra))
        return Response(text, media_type="application/json")

    def run(self, query: Callable[[Context], HasJson], context: Context, **extra: object) -> str:
        """Run a query on the lake and return JSON text. Any failure becomes an `HTTPException`."""
        try:
            # The response also lists the snapshots that the query skipped because they failed
            # validation.
            with watching_skipped(context) as skipped:
                document = query(context).to_json()
            extra |= skipped_json(skipped())
        except (UsageError, InputError) as error:
            raise HTTPException(HTTPStatus.BAD_REQUEST, without_secrets(str(error))) from error
        except HTTPException:
            raise
        except Exception as error:
            structlog.get_logger().exception("request failed")
            raise HTTPException(HTTPStatus.INTERNAL_SERVER_ERROR, _safe_message(error)) from error
        extra["engine"] = str(context.engine)
        span = context.lake.span
        if span and "period" not in document:
            extra["period"] = span.to_json()
        if isinstance(document, list):
            return json.dumps([row | extra for row in document], default=str)
        return json.dumps(document | extra, default=str)


def _safe_message(error: Exception) -> str:
    """Describe a failure to the browser. Only clwl's own errors show their text."""
    detail = without_secrets(str(error)) if isinstance(error, ClwlError) else ""
    return detail or f"unexpected {type(error).__name__}; see the output of clwl serve"


async def _explorer(request: Request) -> Explorer:
    """Return the web application's lake and worker pools, as a FastAPI dependency."""
    explorer: Explorer = request.app.state.explorer
    return explorer


_App = Annotated[Explorer, Depends(_explorer)]
_ERROR: Final = {"type": "object", "properties": {"error": {"type": "string"}}}
router = APIRouter(
    prefix="/api",
    generate_unique_id_function=lambda route: route.name,
    responses={
        "default": {
            "description": "The problem and its fix. 400: invalid input. 401, 403: access "
            "denied. 413, 414: request too large. 503: busy. 504: time limit exceeded.",
            "content": {"application/json": {"schema": _ERROR}},
        }
    },
)


@router.get("/lake", responses=responses("lake"))
async def get_lake(app: _App) -> Response:
    """List the snapshots, reason names and status tiers. `version` changes with the lake."""
    return await app.answer(
        objects.lake_contents,
        arguments=app.arguments,
        reasons=REASON_TEXTS,
        tiers=STATUS_TIERS,
        status_command=commands.display("CHSTATUS", "*", "ALL"),
    )


@router.get("/overview", responses=responses("overview"))
async def get_overview(app: _App, query: Annotated[queries.AfterChanges, Query()]) -> Response:
    """List the clusters, the unhealthy channels, and the unavailable members and instances."""
    return await app.during(query).answer(
        lambda context: objects.snapshot_overview(context, query.snapshot, query.change)
    )


@router.get("/diagnose", responses=responses("diagnose"))
async def get_diagnosis(app: _App, query: Annotated[queries.InSnapshot, Query()]) -> Response:
    """Return the document of `clwl diagnose --json`."""
    return await app.during(query).answer(
        lambda context: diagnose_snapshot(context, query.snapshot)
    )


@router.get("/split", responses=responses("split"))
async def get_split(app: _App, query: Annotated[queries.PutQuery, Query()]) -> Response:
    """Return the document of `clwl diagnose --from QM --object O --json`."""
    symptom = Symptom(None, query.qmgr, query.object_name, query.object_qmgr, query.object_type)
    if not symptom.put_to_explain:
        raise HTTPException(HTTPStatus.BAD_REQUEST, "qmgr and object_name must not be blank")
    return await app.during(query).answer(
        lambda context: diagnose_snapshot(context, query.snapshot, symptom)
    )


@router.post("/diagnose", responses=responses("diagnose"))
async def post_diagnosis(app: _App, evidence: queries.Evidence) -> Response:
    """Diagnose the snapshot with further evidence. `in_upload` marks the causes that it shows."""
    return await app.during(evidence).answer(lambda context: _diagnose_uploads(context, evidence))


@dataclass(frozen=True, slots=True)
class _UploadDiagnosis:
    """A diagnosis of a lake together with the uploaded files that have these names."""

    diagnosis: Diagnosis
    names: tuple[str, ...]

    def to_json(self) -> dict[str, Any]:
        """Return a diagnosis as JSON, flagging each cause that has evidence in an upload."""
        document = self.diagnosis.to_json()
        # Match an upload's whole name at the start of an evidence's file name. A member of an
        # archive has the archive's name and a separator before its own.
        uploaded = re.compile(rf"(?:{'|'.join(map(re.escape, self.names))})(?![\w.-])")
        for row, cause in zip(document["causes"], self.diagnosis.causes, strict=True):
            row["in_upload"] = any(uploaded.match(evidence.file) for evidence in cause.evidence)
        return document


def _diagnose_uploads(context: Context, evidence: queries.Evidence) -> _UploadDiagnosis:
    snapshot_id = context.snapshot(evidence.snapshot)
    # This is the queue manager of the files that do not name their own.
    observer = known_observer(context, snapshot_id, evidence.qmgr or None)
    uploads = [(file.name, file.content) for file in evidence.files]
    with evidence_files((), observer, uploads=uploads) as files:
        estate = examine_estate(context, snapshot_id, files, observer)
        # Otherwise the snapshot's own verdict would pass for one on the evidence.
        check_recognized(files, estate)
        # An empty symptom asks about the whole estate, and not about one put.
        diagnosis = diagnose_evidence(estate, snapshot_id, files, Symptom())
    return _UploadDiagnosis(diagnosis, tuple(file.name for file in evidence.files))


@router.get("/flows", responses=responses("flows"))
async def get_flows(app: _App, query: Annotated[queries.Flows, Query()]) -> Response:
    """Estimate the flows under one snapshot, as links between senders, queues and hosts."""
    return await app.during(query).answer(lambda context: draw_flows(context, **query.model_dump()))


@router.get("/code", responses=responses("code"))
async def get_code(app: _App, query: Annotated[queries.Code, Query()]) -> Response:
    """Explain a reason code, or the ID of a message in an error log."""
    return await app.answer(lambda _: explain_code(query.name))


@router.get("/estate", responses=responses("estate"))
async def get_estate(app: _App, query: Annotated[queries.InSnapshot, Query()]) -> Response:
    """Return all queue managers in groups, with their health and the channels between them."""
    return await app.during(query).answer(
        lambda context: objects.estate_map(context, query.snapshot)
    )


@router.get("/channel", responses=responses("channel"))
async def get_channel(app: _App, query: Annotated[queries.ChangedObject, Query()]) -> Response:
    """List a channel's definitions, and its status on each sender."""
    return await app.during(query).answer(
        lambda context: objects.describe_channel(context, query.name, query.snapshot, query.change)
    )


@router.get("/dependents", responses=responses("dependents"))
async def get_dependents(app: _App, query: Annotated[queries.Used, Query()]) -> Response:
    """List the flows that use an object at any hop, and what its outage would do to each."""
    return await app.during(query).answer(
        lambda context: find_dependents(context, **query.model_dump())
    )


@router.get("/path", responses=responses("path"))
async def get_path(app: _App, query: Annotated[queries.RoundTrip, Query()]) -> Response:
    """Return the verdict on a put and its replies, and their hops as diagrams."""
    return await app.during(query).answer(
        lambda context: put_path(context, query.for_trace(), query.change)
    )


@router.get("/actions", responses=responses("actions"))
async def get_actions(app: _App, query: Annotated[queries.Changeable, Query()]) -> Response:
    """Suggest values for the `change` parameter."""
    return await app.during(query).answer(lambda context: suggest_actions(context, query))


@router.post("/review", responses=responses("review"))
async def post_review(app: _App, script: queries.Script) -> Response:
    """Return the document of `clwl review --script --json`, with the back-out."""
    texts = {"script": script.text}
    qmgr = script.qmgr or None
    return await app.during(script).answer(
        lambda context: review_text(context, texts, script.snapshot, qmgr=qmgr)
    )


@router.get("/search", responses=responses("search"))
async def get_search(app: _App, query: Annotated[queries.Search, Query()]) -> Response:
    """Find objects, host names, reason codes, log message IDs and messages by ID or kept value."""
    return await app.during(query).answer(
        lambda context: search(context, query.text, query.snapshot, query.kind)
    )


@router.get("/queue-manager", responses=responses("queue-manager"))
async def get_queue_manager(
    app: _App, query: Annotated[queries.ChangedObject, Query()]
) -> Response:
    """List a queue manager's channels, queues and topics."""
    return await app.during(query).answer(
        lambda context: objects.describe_qmgr(context, query.name, query.snapshot, query.change)
    )


@router.get("/instances", responses=responses("instances"))
async def get_instances(app: _App, query: Annotated[queries.ChangedObject, Query()]) -> Response:
    """List the definitions of a queue or topic string, and its likely senders."""
    return await app.during(query).answer(
        lambda context: objects.describe_object(context, query.name, query.snapshot, query.change)
    )


@router.get("/explain", responses=responses("explain"))
async def get_explain(app: _App, query: Annotated[queries.PutQuery, Query()]) -> Response:
    """Return the document of `clwl explain --json`."""
    return await app.during(query).answer(lambda context: explain.run(context, query.for_explain()))


@router.get("/trace", responses=responses("trace"))
async def get_trace(app: _App, query: Annotated[queries.PutQuery, Query()]) -> Response:
    """Return the document of `clwl trace --json`."""
    return await app.during(query).answer(lambda context: trace.run(context, query.for_trace()))


@router.get("/what-if", responses=responses("what-if"))
async def get_what_if(app: _App, query: Annotated[queries.Changes, Query()]) -> Response:
    """Return the document of `clwl what-if --method plans --json`."""
    return await app.during(query).answer(lambda context: what_if.run(context, query.for_what_if()))


@router.get("/what-if/check", responses=responses("what-if/check"))
async def get_change_check(app: _App, query: Annotated[queries.Changes, Query()]) -> Response:
    """Return whether the changes alter the snapshot. If they do not, /api/what-if fails."""
    return await app.during(query).answer(
        lambda context: check_changes(context, query.for_what_if().proposal())
    )


@router.get("/what-if/explain", responses=responses("what-if/explain"))
async def get_changed_explain(app: _App, query: Annotated[queries.ChangedPut, Query()]) -> Response:
    """Return the document of `clwl explain --json` twice, as `before` and `after`."""
    return await app.during(query).answer(
        lambda context: explain_change(context, query.for_what_if().proposal(), query.for_explain())
    )


@router.get("/what-if/trace", responses=responses("what-if/trace"))
async def get_changed_trace(app: _App, query: Annotated[queries.ChangedPut, Query()]) -> Response:
    """Return the document of `clwl trace --json` twice, as `before` and `after`."""
    return await app.during(query).answer(
        lambda context: trace_change(context, query.for_what_if().proposal(), query.for_trace())
    )


@router.post(
    "/what-if/replay",
    response_class=StreamingResponse,
    responses=responses("what-if/replay", "application/jsonl"),
)
async def post_replay(app: _App, query: Annotated[queries.Changes, Query()]) -> Response:
    """Replay the lake's messages before and after the changes, one replay at a time.

    The response is JSON Lines: several `{"progress": {"stage", "done", "total"}}`, and last either
    `{"error": ...}` or `{"result": ...}` with the document of `clwl what-if --json`.
    """
    return _stream_replay(
        app.during(query), lambda context: what_if.run(context, query.for_what_if("replay"))
    )


@router.post(
    "/what-if/history",
    response_class=StreamingResponse,
    responses=responses("what-if/history", "application/jsonl"),
)
async def post_history(app: _App, query: Annotated[queries.TimedChanges, Query()]) -> Response:
    """Replay the period with its outages. The lines are like those of /what-if/replay.

    The result is the document of `clwl what-if --method history --json`.
    """
    return _stream_replay(
        app.during(query), lambda context: what_if.run_history(context, query.for_history())
    )


def _stream_replay(app: Explorer, run: Callable[[Context], HasJson]) -> Response:
    """Run a replay on its own thread, and stream its progress and then its result as JSON Lines."""
    progress: dict[str, object] = {"stage": "starting", "done": 0, "total": 0}

    def on_progress(stage: str, done: int, total: int) -> None:
        """Record the replay's progress. Raising here is the only way to stop its thread early."""
        if task.done():  # the time limit has passed, or the client has gone
            raise HTTPException(HTTPStatus.GATEWAY_TIMEOUT)
        progress.update(stage=stage, done=done, total=total)

    async def lines() -> AsyncIterator[str]:
        try:
            while not task.done():
                yield json.dumps({"progress": progress}) + "\n"
                await asyncio.wait([task], timeout=_HEARTBEAT_SECONDS)
            yield f'{{"result": {task.result()}}}\n'
        except HTTPException as error:
            yield json.dumps({"error": error.detail}) + "\n"
        finally:
            task.cancel()

    task = app.replays.submit(lambda: app.run(run, replace(app.context, progress=on_progress)))
    return StreamingResponse(lines(), media_type="application/jsonl")


@router.get("/findings", responses=responses("findings"))
async def get_findings(app: _App, query: Annotated[queries.InSnapshot, Query()]) -> Response:
    """List the lint findings and the gate failures of the latest validation, by object."""
    return await app.during(query).answer(
        lambda context: objects.gate_findings(context, query.snapshot)
    )


@router.get("/diff", responses=responses("diff"))
async def get_diff(app: _App, query: Annotated[queries.SnapshotPair, Query()]) -> Response:
    """Return the document of `clwl diff --json`. `objects` has the lines that it prints."""
    return await app.during(query).answer(
        lambda context: objects.changed_objects(context, query.before, query.after)
    )


@router.get("/diff/review", responses=responses("diff/review"))
async def get_diff_review(app: _App, query: Annotated[queries.SnapshotPair, Query()]) -> Response:
    """Return the document of `clwl review BEFORE AFTER --json` for two snapshots."""
    return await app.during(query).answer(
        lambda context: review_snapshots(context, query.before, query.after)
    )


@router.get("/traffic", responses=responses("traffic"))
async def get_traffic(app: _App, query: Annotated[queries.Period, Query()]) -> Response:
    """Summarise the routed messages: how they end, over time, by put and by failure."""
    return await app.during(query).answer(period_traffic)


@router.get("/traffic/flows", responses=responses("traffic/flows"))
async def get_routed_flows(app: _App, query: Annotated[queries.RoutedFlows, Query()]) -> Response:
    """Return the routed messages as /api/flows does, each under the snapshot of its own time."""
    return await app.during(query).answer(lambda context: draw_routed(context, query))


@router.get("/traffic/hosts", responses=responses("traffic/hosts"))
async def get_hosts(app: _App, query: Annotated[queries.ChartedQueue, Query()]) -> Response:
    """Chart the arrivals per host over time. A drawing is SVG, as [tag, attributes, children]."""
    return await app.during(query).answer(lambda context: chart_hosts(context, query.name))


@router.get("/traffic/grid", responses=responses("traffic/grid"))
async def get_grid(app: _App, query: Annotated[queries.Sweep, Query()]) -> Response:
    """Draw each host's peak hour under each single failure. Without messages, there is none."""
    return await app.during(query).answer(
        lambda context: what_if.chart_loads(context, query.for_what_if())
    )


@router.get("/traffic/messages", responses=responses("traffic/messages"))
async def get_messages(app: _App, query: Annotated[queries.CauseMessages, Query()]) -> Response:
    """List the messages that met a cause, with their kept columns."""
    return await app.during(query).answer(
        lambda context: list_messages(context, query.cause, query.limit)
    )


@router.get("/where", responses=responses("where"))
async def get_where(app: _App, query: Annotated[queries.Message, Query()]) -> Response:
    """Return the document of `clwl where --json`."""
    return await app.answer(lambda context: where.run(context, where.WhereOptions(query.message)))
