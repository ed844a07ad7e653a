"""Find out why messages do not arrive, from any mix of evidence, with or without a lake."""

from collections import Counter
from collections.abc import Mapping, Sequence
from contextlib import AbstractContextManager
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Final

from clwl_spark.checks.diagnosis.channels import channel_status
from clwl_spark.checks.diagnosis.failures import Failure, browsed_failures, failure_findings
from clwl_spark.checks.diagnosis.files import EvidenceFiles, evidence_files
from clwl_spark.checks.diagnosis.logs import StatusOf, log_findings
from clwl_spark.checks.diagnosis.result import Diagnosis, Examined
from clwl_spark.checks.diagnosis.snapshot import snapshot_findings, usage_of
from clwl_spark.checks.diagnosis.traffic import event_findings, failed_puts, puts_in, puts_in_files
from clwl_spark.checks.findings import ranked
from clwl_spark.checks.quality.judge import risk_findings
from clwl_spark.delta.lake import Lake
from clwl_spark.errors import InputError, UsageError
from clwl_spark.mq.evidence.catalog import parse_reason
from clwl_spark.mq.evidence.damage import Evidence
from clwl_spark.mq.vocabulary import ObjectType
from clwl_spark.paths.engine import Paths
from clwl_spark.paths.model import Place
from clwl_spark.paths.network import Network, network_of
from clwl_spark.paths.verdicts import assumption_of
from clwl_spark.pipeline.snapshots.ingest import snapshot_tables
from clwl_spark.services.cached import SNAPSHOT_TABLES, cached
from clwl_spark.services.context import Context, Footprint
from clwl_spark.services.files import SNAPSHOT_ID, without_lake
from clwl_spark.settings import Settings
from clwl_spark.snapshots.in_memory import read_snapshot
from clwl_spark.snapshots.table_source import MemoryTables
from clwl_spark.tables import MESSAGES, RUNS, SNAPSHOTS, XMITQ_LINKS
from clwl_spark.tables import columns as c
from clwl_spark.time_options import Moment
from clwl_spark.traffic.model import FileOptions, LoadFile
from clwl_spark.traffic.options import reading_of
from clwl_spark.traffic.run import read_files

FOOTPRINT: Final = Footprint(scans_messages=True, needs=SNAPSHOTS.name)


@dataclass(frozen=True, slots=True)
class DiagnoseOptions:
    """The evidence. The fields are the options of `clwl diagnose`."""

    paths: Sequence[Path] = ()
    reason: int | str | None = None
    qmgr: str = ""
    object_name: str = ""
    object_qmgr: str = ""
    object_type: str = ObjectType.QUEUE
    observer: str | None = None
    encoding: str | None = None
    member: Sequence[str] | None = None
    snapshot: str | None = None
    at: Moment | None = None

    def __post_init__(self) -> None:
        self.failures()

    def files(self) -> AbstractContextManager[EvidenceFiles]:
        """Read the files."""
        return evidence_files(self.paths, self.observer, self.encoding, self.member or ())

    def failures(self) -> list[Failure]:
        """Return the failed put that the options describe, if any."""
        if self.reason is None and not (self.qmgr or self.object_name or self.object_qmgr):
            return []
        if self.reason is None or not (self.qmgr.strip() and self.object_name.strip()):
            raise UsageError("a failed put needs --reason, --from and --object; specify all three")
        code, kind = parse_reason(self.reason), str(self.object_type).upper()
        if kind not in tuple(ObjectType):
            raise UsageError(f"unknown object type {self.object_type!r}; use QUEUE or TOPIC")
        put = Place(self.qmgr, self.object_name, self.object_qmgr, object_type=kind)
        return [Failure(put, code, 1, Evidence("", 0, f"reason {code}, as you specified"))]


def diagnose(context: Context, options: DiagnoseOptions = DiagnoseOptions()) -> Diagnosis:
    """Diagnose a lake's snapshot and traffic, with any further evidence. Nothing is written."""
    snapshot_id = context.snapshot(options.snapshot, options.at)

    def compute() -> Diagnosis:
        with options.files() as files:
            return _diagnose(context, snapshot_id, files, options)

    if options.paths or options.reason is not None:
        return compute()
    key = ("diagnose", snapshot_id, context.settings.exit, context.settings.algorithm)
    tables = (*SNAPSHOT_TABLES, MESSAGES.name, RUNS.name, XMITQ_LINKS.name)
    return cached(context, key, tables, compute)


def diagnose_files(settings: Settings, options: DiagnoseOptions) -> Diagnosis:
    """Diagnose evidence without a lake. Logs and dead letters need no engine either."""
    if options.snapshot or options.at:
        raise UsageError("--snapshot and --at need a lake; add --lake DIR")
    if not options.paths and options.reason is None:
        raise UsageError(
            "nothing to diagnose; specify a PATH to error logs, dead letters or definitions, a "
            "--reason code, or --lake DIR"
        )
    with options.files() as files:
        if not files.readings and not files.traffic:
            return _diagnose(None, None, files, options)
        with without_lake(settings, "clwl diagnose") as context:
            return _diagnose(context, None, files, options)


def diagnose_paths(paths: Paths, traffic: Mapping[Place, float]) -> Diagnosis:
    """Diagnose a snapshot for a caller that has its own engine and its own selection of traffic."""
    found = _unranked(paths, traffic)
    return replace(found, findings=ranked(found.findings))


def _unranked(paths: Paths, traffic: Mapping[Place, float]) -> Diagnosis:
    usage, network = usage_of(paths, traffic), paths.network
    examined = Examined(
        qmgrs=len(network.defined),
        qmgrs_with_status=sum(map(network.has_status, network.defined)),
        flows=len(usage.flows),
        messages=round(sum(traffic.values())),
    )
    return Diagnosis(
        [*snapshot_findings(usage), *risk_findings(network.snapshot)],
        examined,
        snapshot_id=network.snapshot_id,
        assumption=assumption_of(usage.flows[x] for x in usage.traffic or usage.flows),
    )


def _diagnose(
    context: Context | None, snapshot_id: str | None, files: EvidenceFiles, options: DiagnoseOptions
) -> Diagnosis:
    loaded = _read_traffic(context, files, options) if context and files.traffic else []
    if not (snapshot_id or options.reason or files.recognized or files.readings or loaded):
        why = "; ".join(map(str, files.damage.listed[:3])) or "the input is empty"
        raise InputError(
            f"nothing can be diagnosed ({why}). Provide error logs, amqsbcg or dmpmqmsg output, "
            "definitions or DISPLAY output"
        )
    traffic = (
        puts_in(context.source) + puts_in_files(context.source.spark, loaded)
        if context
        else Counter()
    )
    found, paths = Diagnosis((), Examined(messages=traffic.total())), None
    status_of: StatusOf = lambda _qmgr, _channel: None  # noqa: E731
    if context and (snapshot_id or files.readings):
        paths = Paths(_network(context, snapshot_id, files), context.ladder())
        found = _unranked(paths, traffic)
        status_of = _current_status(context, paths.network, files)
    refused = [*options.failures(), *failed_puts(loaded)]
    findings = [
        *found.findings,
        *log_findings(files.logs, status_of),
        *event_findings(loaded),
        *failure_findings([*refused, *browsed_failures(files.browsed)], paths),
    ]
    examined = replace(
        found.examined,
        files=files.count,
        log_entries=files.logs.ids.total(),
        browsed_messages=files.browsed.count,
        failed_puts=sum(x.messages for x in refused),
        message_ids=dict(sorted(files.logs.ids.items())),
    )
    return Diagnosis(ranked(findings), examined, files.damage, snapshot_id, found.assumption)


def _read_traffic(
    context: Context, files: EvidenceFiles, options: DiagnoseOptions
) -> list[LoadFile]:
    """Read the files that no other reader recognized, and return those that are traffic."""
    observer = None if "{" in (options.observer or "") else options.observer
    # Times do not matter here, so those without a zone need not be rejected.
    how = FileOptions(reading=reading_of(observer, "UTC", None))
    loaded = read_files(Lake.of(MemoryTables(context.source.spark, {})), files.traffic, how)
    for file in loaded:
        if not file.is_of_use:
            # The reader's reason can quote the file, which may be a message body.
            problem = "not recognized; if it is traffic, clwl load --dry-run shows why"
            files.damage.add(file.name, 0, problem)
        for x in file.rejects if file.is_of_use else ():
            files.damage.add(x.file, x.line, x.reason)
    return [x for x in loaded if x.is_of_use]


def _network(context: Context, snapshot_id: str | None, files: EvidenceFiles) -> Network:
    """Open the lake's snapshot, with the files applied to it in memory."""
    lake, name = context.lake, snapshot_id or SNAPSHOT_ID
    if not files.readings:
        return network_of(lake, name)
    base = snapshot_tables(lake, name) if snapshot_id else None
    content = read_snapshot(files.readings, name, base)
    for x in content.rejects:
        files.damage.add(x.file, x.line, x.reason)
    tables = {**content.tables, XMITQ_LINKS.name: lake.in_memory(XMITQ_LINKS.name)}
    return network_of(MemoryTables(lake.spark, tables=tables), name)


def _current_status(context: Context, network: Network, files: EvidenceFiles) -> StatusOf:
    """Return channel statuses, except stored ones that may be older than the logs."""
    heads = context.source.in_memory(SNAPSHOTS.name, c.SNAPSHOT_ID, [network.snapshot_id])
    log_end = max(files.logs.latest.values(), default="9999")
    is_recent = all(x and x.isoformat() > log_end for x in heads[c.VALID_FROM].to_pylist())
    given = tuple(f"{x.source}:" for x in files.readings)
    return lambda qmgr, channel: channel_status(network, qmgr, channel, "" if is_recent else given)
