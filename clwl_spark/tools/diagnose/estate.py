"""The part of a diagnosis that needs an engine: definitions, status and traffic."""

from collections import Counter
from collections.abc import Sequence
from dataclasses import replace
from functools import partial

from clwl_spark.checks.channels import in_doubt_findings, worst_channel_status
from clwl_spark.checks.snapshot import follow_usage, snapshot_findings
from clwl_spark.checks.usage import FlowUsage
from clwl_spark.errors import UsageError, did_you_mean
from clwl_spark.lakehouse.context import Context
from clwl_spark.lakehouse.counts.covered_period import covered_period
from clwl_spark.lakehouse.ingest.in_memory import FILES_SNAPSHOT_ID
from clwl_spark.lakehouse.ingest.ingest import snapshot_tables
from clwl_spark.lakehouse.load.load import read_traffic_files
from clwl_spark.lakehouse.load.model import FileOptions, LoadFile
from clwl_spark.lakehouse.load.options import parse_read_options
from clwl_spark.lakehouse.load.tabular.containers import PlainFile
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.stored_snapshots.repeats import read_repeats
from clwl_spark.lakehouse.summary.reading import ACCOUNT_TABLES
from clwl_spark.lakehouse.validate.findings import risk_findings
from clwl_spark.mq.read.owners import unconfirmed_names
from clwl_spark.mq.syntax import addresses_without_default_port
from clwl_spark.mq.vocabulary import Algorithm
from clwl_spark.routing.options import route_options
from clwl_spark.routing.paths.engine import Paths
from clwl_spark.routing.paths.findings import Finding, put_names
from clwl_spark.routing.paths.model import Put
from clwl_spark.routing.paths.network import Network, open_network
from clwl_spark.routing.paths.verdicts import describe_assumptions
from clwl_spark.routing.plans.class_counts import merged_by_class
from clwl_spark.rows import sum_by
from clwl_spark.snapshots.catalog import snapshot_catalog
from clwl_spark.snapshots.reading import read_snapshot
from clwl_spark.snapshots.table_source import MemoryTables
from clwl_spark.tables import (
    CLUSTER_CHANNELS,
    CLUSTER_SENDERS,
    GATE_RESULTS,
    MESSAGE_CHANNELS,
    MESSAGES,
    OBSERVED_ROUTES,
    SNAPSHOTS,
    XMITQ_LINKS,
)
from clwl_spark.tables import columns as c
from clwl_spark.tools.assertions.intent import declared_standbys
from clwl_spark.tools.diagnose.diagnose import Symptom, diagnose_evidence
from clwl_spark.tools.diagnose.files import EvidenceFiles, evidence_files
from clwl_spark.tools.diagnose.logs import StatusLookup
from clwl_spark.tools.diagnose.recorded import with_account
from clwl_spark.tools.diagnose.result import Diagnosis, Examined, Guesses
from clwl_spark.tools.diagnose.routed_split import Traffic, with_traffic
from clwl_spark.tools.diagnose.sources import Estate, PutSplit
from clwl_spark.tools.diagnose.split import predict_split, split_findings, with_simulated_fixes
from clwl_spark.tools.diagnose.stored_failures import StoredFailures
from clwl_spark.tools.diagnose.traffic import (
    count_puts_in_files,
    event_findings,
    failed_puts,
    is_under,
    puts_and_history,
    tables_of_files,
)
from clwl_spark.tools.shared.latest_fixes import LatestSnapshot


def diagnose_snapshot(
    context: Context,
    snapshot: str | None = None,
    symptom: Symptom | None = None,
    paths: Paths | None = None,
) -> Diagnosis:
    """Find why messages do not arrive in a lake's snapshot. Cached until the lake changes.

    `paths` is the snapshot's engine, if the caller has it open.
    """
    snapshot_id = context.snapshot(snapshot)
    asked = symptom or Symptom()

    def compute() -> Diagnosis:
        with evidence_files(()) as files:
            estate = examine_estate(
                context, snapshot_id, files, None, asked.put_to_explain, paths=paths
            )
            return diagnose_evidence(estate, snapshot_id, files, asked)

    key = ("diagnose", snapshot_id, asked, context.settings.exit, context.settings.algorithm)
    return context.cached(key, (*ACCOUNT_TABLES, GATE_RESULTS.name), compute)


def known_observer(context: Context, snapshot_id: str | None, observer: str | None) -> str | None:
    """Return the snapshot's spelling of a queue manager that the user has typed in another case."""
    if not (snapshot_id and observer):
        return observer
    defined = open_network(context.lake, snapshot_id).defined
    alike = [qmgr for qmgr in defined if qmgr.upper() == observer.upper()]
    return alike[0] if len(alike) == 1 else observer


def examine_estate(
    context: Context,
    snapshot_id: str | None,
    files: EvidenceFiles,
    observer: str | None,
    put_to_explain: Put | None = None,
    *,
    paths: Paths | None = None,
) -> Estate:
    """Check the MQ definitions and traffic in the lake and in the given files for problems.

    Files that cannot be read are recorded in `files`. The findings are not yet ranked.

    `observer` is the queue manager of files that name none. `put_to_explain` is the put that the
    user asks about, if any. The result then has its split: how its messages are divided among
    hosts. `paths` is the snapshot's engine, if the caller has it open.
    """
    loaded = _read_traffic(context, files, observer) if files.traffic else []
    puts_in_files = count_puts_in_files(context.source.spark, loaded)
    estate = Estate(
        Diagnosis((), Examined(messages=puts_in_files.total())),
        events=[*event_findings(loaded), *in_doubt_findings(files.readings)],
        failures=[*failed_puts(loaded)],
        has_traffic=bool(loaded),
    )
    if not (snapshot_id or files.readings):  # There are no definitions to follow puts through.
        return estate

    rule_set = context.rule_set()
    paths = paths or Paths(_open_network(context, snapshot_id, files), rule_set)
    defined = paths.network.defined
    if put_to_explain and put_to_explain.qmgr not in defined:
        hint = "; use --observer NAME for files that name none" if files.guessed else ""
        raise UsageError(
            f"there are no definitions of queue manager {put_to_explain.qmgr!r}: "
            f"{did_you_mean(put_to_explain.qmgr, defined)}{hint}"
        )

    checks = _Checks(context, paths, files, loaded, puts_in_files)
    diagnosis, split = checks.run(put_to_explain, rule_set.algorithm)
    if snapshot_id:
        diagnosis = replace(diagnosis, period=covered_period(context.lake, MESSAGES.name))

    # If the user gave --observer, no name counts as unconfirmed.
    guesses = Guesses(files.guessed, () if observer else unconfirmed_names(files.readings))
    diagnosis = replace(diagnosis, findings=[*map(guesses.applied_to, diagnosis.findings)])
    # The lake's doubts and MQ's records apply only if no file has changed the snapshot.
    if snapshot_id and not files.readings:
        diagnosis = with_account(diagnosis, context, snapshot_id, checks.history, estate)
    # The user's own definitions are newer than any that the lake has.
    latest = LatestSnapshot(lambda: paths) if files.readings else LatestSnapshot.of(context)
    return replace(
        estate,
        found=diagnosis,
        paths=paths,
        find_stored=StoredFailures(context.lake, latest).like,
        status_of=_current_status(context, paths.network, files),
        channels_to=partial(_channels_to, paths.network),
        guesses=guesses,
        split=split,
        applications=checks.history.applications,
    )


class _Checks:
    """Checks a snapshot's definitions with the puts of the lake and of the user's files.

    Attributes:
        traffic: the number of messages of each put, in the lake and in the files together.
        history: which of the lake's messages were routed under the snapshot, and how they ended.
        loaded: the files that have traffic.
        is_edited: the files have definitions, which change the snapshot.
    """

    def __init__(
        self,
        context: Context,
        paths: Paths,
        files: EvidenceFiles,
        loaded: Sequence[LoadFile],
        puts_in_files: Counter[Put],
    ) -> None:
        self.context = context
        self.paths = paths
        self.loaded = loaded
        self.puts_in_files = puts_in_files
        self.is_edited = bool(files.readings)
        puts_in_lake, self.history = puts_and_history(context.lake, paths, is_edited=self.is_edited)
        # Names that are routed alike, such as dynamic queues, count as one.
        self.traffic = puts_in_lake + Counter(merged_by_class(puts_in_files, paths))

    def run(self, put: Put | None, algorithm: Algorithm) -> tuple[Diagnosis, PutSplit | None]:
        """Return the unranked findings, and the split of the put that the user asks about."""
        standbys = declared_standbys(self.context.source)
        usage_of = partial(follow_usage, self.paths, self.traffic)
        if put is None:
            return _diagnose_unranked(usage_of(None, self.history, standbys)), None

        # These are the recorded puts with the same sender and target.
        recorded = [other for other in self.traffic if put_names(other) == put_names(put)]
        # Use the bind option that most of its messages have, since it can change the path.
        binds = sum_by((other.bind, self.traffic[other]) for other in recorded)
        put = replace(put, bind=max(binds, key=binds.__getitem__, default=put.bind))
        usage = usage_of(put, self.history, standbys)
        diagnosis = _diagnose_unranked(usage)

        # Add the settings that make this put's split uneven, and check their fixes by simulation.
        findings = [*diagnosis.findings, *split_findings(usage, put, diagnosis.findings)]
        findings = with_simulated_fixes(self.paths, put, findings)
        split, skew_causes = self._explain_split(put, recorded, algorithm)
        return replace(diagnosis, findings=[*findings, *skew_causes]), split

    def _explain_split(
        self, put: Put, recorded: Sequence[Put], algorithm: Algorithm
    ) -> tuple[PutSplit, list[Finding]]:
        """Predict a put's split. If it has messages, add the real split and any causes of skew."""
        paths = self.paths
        split = predict_split(paths, paths.flow(put), algorithm)
        if not recorded:
            return split, []
        split, causes = with_traffic(paths, split, self._traffic_to_route(put))
        usage = FlowUsage(paths, {}, self.traffic, history=self.history)
        # A finding affects all of these puts' messages.
        flows = usage.affected([(other, 1.0) for other in recorded])
        return split, [replace(finding, flows=flows) for finding in causes]

    def _traffic_to_route(self, put: Put) -> Traffic:
        """Return the files' messages if they have this put, and otherwise the lake's.

        The files may repeat the lake's messages, so only one of the two is routed.
        """
        context = self.context
        is_in_files = put_names(put) in map(put_names, self.puts_in_files)
        source = (
            tables_of_files(context.source.spark, self.loaded) if is_in_files else context.source
        )
        messages = source.read(MESSAGES.name)
        records = source.read_or_empty(OBSERVED_ROUTES.name)
        # `lake` gives access to the stored shares, which do not describe other messages or
        # definitions.
        return Traffic(
            puts=[*self.traffic],
            messages=messages,
            records=records.where(is_under(source, self.paths.network.snapshot_id)),
            options=route_options(context.settings),
            lake=None if is_in_files or self.is_edited else context.lake,
        )


def _diagnose_unranked(usage: FlowUsage) -> Diagnosis:
    """Run all checks on a snapshot and its traffic, without merging or ranking the findings."""
    network = usage.paths.network
    findings = [*snapshot_findings(usage), *risk_findings(network.snapshot)]
    examined = Examined(
        qmgrs=len(network.defined),
        qmgrs_with_status=sum(map(network.has_status, network.defined)),
        flows=len(usage.flows),
        messages=round(sum(usage.traffic.values())),
        messages_of_other_times=round(sum(usage.history.other_times.values())),
    )
    return Diagnosis(
        findings,
        examined,
        snapshot_id=network.snapshot_id,
        assumption=describe_assumptions(usage.flows[put] for put in usage.traffic or usage.flows),
    )


def _read_traffic(context: Context, files: EvidenceFiles, observer: str | None) -> list[LoadFile]:
    """Parse the input files that may record MQ puts, and note unreadable ones in `files`."""
    # A pattern such as {stem} is not the name of a queue manager.
    observer = None if "{" in (observer or "") else observer
    # Times do not matter here, so those without a zone need not be rejected.
    file_options = FileOptions(reading=parse_read_options(observer, "UTC", None, files.encoding))
    plain = [PlainFile(*file) for file in files.traffic]
    # The files are read against an empty lake in memory, so nothing is stored.
    loaded = read_traffic_files(
        Lake.of(MemoryTables(context.source.spark, {})), plain, file_options
    )
    valid = []
    for file in loaded:
        if file.has_valid_content:
            valid.append(file)
            for reject in file.rejects:
                files.damage.add(reject.file, reject.line, reject.reason)
        else:
            # The reader's reason can quote the file, which may be a message body.
            files.not_recognized(file.name, "; if it is traffic, clwl load --dry-run shows why")
    return valid


def _open_network(context: Context, snapshot_id: str | None, files: EvidenceFiles) -> Network:
    """Open the snapshot to diagnose, with the definitions in `files` applied to it in memory."""
    lake = context.lake
    name = snapshot_id or FILES_SNAPSHOT_ID
    if not files.readings:
        return open_network(lake, name)
    base = snapshot_tables(lake, name) if snapshot_id else None
    content = read_snapshot(files.readings, name, base)
    for reject in content.rejects:
        files.damage.add(reject.file, reject.line, reject.reason)
    # XMITQ_LINKS is not part of a snapshot, so it is taken from the lake.
    tables = {**content.tables, XMITQ_LINKS.name: lake.in_memory(XMITQ_LINKS.name)}
    return open_network(MemoryTables(lake.spark, tables=tables), name)


def _channels_to(network: Network, qmgr: str, addresses: set[str]) -> set[str]:
    """Return the channels with one of these addresses that a queue manager, or any, can start."""
    snapshot = network.snapshot
    columns = (c.QMGR, c.CHANNEL, c.CONNAME)
    usable = [
        (channel, conname)
        for table in (MESSAGE_CHANNELS, CLUSTER_SENDERS)
        for owner, channel, conname in snapshot.distinct(table.name, columns)
        if qmgr in ("", owner)
    ]
    # MQ defines a cluster's other senders automatically, from their receivers.
    receivers = snapshot.distinct(CLUSTER_CHANNELS.name, (*columns, c.CLUSTER))
    usable += [
        (channel, conname)
        for owner, channel, conname, cluster in receivers
        if not qmgr or (owner != qmgr and cluster in snapshot.clusters(qmgr))
    ]
    return {
        channel
        for channel, conname in usable
        if addresses & addresses_without_default_port(conname)
    }


def _current_status(context: Context, network: Network, files: EvidenceFiles) -> StatusLookup:
    """Return a function that looks up a channel's status, to compare it with the error logs.

    A snapshot that is older than the end of the logs cannot show whether a logged failure is over.
    Then only the status in the given files is used.
    """
    heads = context.source.in_memory(SNAPSHOTS.name, c.SNAPSHOT_ID, [network.snapshot_id])
    # Without any logged time, "9999" makes every snapshot count as older.
    log_end = max(files.logs.latest.values(), default="9999")
    in_force = snapshot_catalog(context.source, or_empty=True).in_force
    # A snapshot that was built only from the files has no row, and so counts as recent.
    is_recent = all(
        valid_from and valid_from.isoformat() > log_end
        for valid_from in heads[c.VALID_FROM].to_pylist()
    ) or any(
        repeat.start.isoformat() > log_end and in_force(repeat.valid_from) == network.snapshot_id
        for repeat in read_repeats(context.source)
    )
    sources = tuple(f"{reading.source}:" for reading in files.readings)

    def status_of(qmgr: str, channel: str) -> str | None:
        """Return the channel's status; '' if it is not known, and None if there is no channel."""
        # The last argument limits the statuses to those from some files. A blank one allows all.
        status = worst_channel_status(network, qmgr, channel, "" if is_recent else sources)
        # A status whose queue manager was guessed may be that of the channel's other end.
        is_guess = qmgr in files.guessed or (files.guessed and not qmgr)
        return "" if status and is_guess else status

    return status_of
