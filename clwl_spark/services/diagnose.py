"""Find out why messages do not arrive, from any mix of evidence, with or without a lake.

Logs, dead letters and reason codes need no engine, so `diagnose_estate` is imported only on demand.
"""

import re
from collections.abc import Sequence
from contextlib import AbstractContextManager
from dataclasses import dataclass, replace
from datetime import datetime
from pathlib import Path
from typing import TYPE_CHECKING, Any

from clwl_spark.analyses.diagnose.failures import (
    Failure,
    browsed_failures,
    call_findings,
    failure_findings,
    reason_finding,
)
from clwl_spark.analyses.diagnose.files import EvidenceFiles, evidence_files
from clwl_spark.analyses.diagnose.logs import log_findings
from clwl_spark.analyses.diagnose.result import Diagnosis
from clwl_spark.analyses.diagnose.sources import Estate, PutDiagnosis
from clwl_spark.checks.findings import ranked
from clwl_spark.errors import InputError, UsageError
from clwl_spark.logs import start_spark_logs
from clwl_spark.mq.evidence.catalog import parse_reason
from clwl_spark.mq.evidence.failed_calls import Call
from clwl_spark.mq.evidence.passages import Evidence
from clwl_spark.mq.vocabulary import ObjectType
from clwl_spark.paths.model import Put
from clwl_spark.settings import Settings

if TYPE_CHECKING:
    from clwl_spark.services.context import Context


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
    at: str | datetime | None = None

    def __post_init__(self) -> None:
        _ = self.asked or self.failures()

    def files(
        self, uploads: Sequence[tuple[str, bytes]] = ()
    ) -> AbstractContextManager[EvidenceFiles]:
        """Read the files, and any uploaded ones."""
        return evidence_files(self.paths, self.observer, self.encoding, self.member or (), uploads)

    @property
    def asked(self) -> Put | None:
        """The put whose split is to be explained: one that is given without a reason code."""
        if self.reason is not None or not (self.qmgr or self.object_name or self.object_qmgr):
            return None
        if self.qmgr.strip() and self.object_name.strip():
            return self._put()
        if not self.paths:  # With evidence, one name only decides which causes come first.
            raise UsageError("a put needs both --from and --object")
        return None

    def _put(self) -> Put:
        kind = str(self.object_type).upper()
        if kind not in tuple(ObjectType):
            raise UsageError(f"unknown object type {self.object_type!r}; use QUEUE or TOPIC")
        return Put(self.qmgr, self.object_name, self.object_qmgr, object_type=kind)

    def calls(self) -> list[Call]:
        """Return the failed call that a reason code describes, if it is not a complete put."""
        if self.reason is None or (self.qmgr.strip() and self.object_name.strip()):
            return []
        is_topic = str(self.object_type).upper() == ObjectType.TOPIC
        names = (self.object_name.strip(), self.qmgr.strip(), self.object_qmgr)
        return [Call(parse_reason(self.reason), "", *names, is_topic)]

    def failures(self) -> list[Failure]:
        """Return the failed put that the options describe, if any."""
        if self.reason is None or self.calls():
            return []
        code, put = parse_reason(self.reason), self._put()
        return [Failure(put, code, 1, Evidence("", 0, f"reason {code}, as you specified"))]


def diagnose(context: "Context", options: DiagnoseOptions = DiagnoseOptions()) -> Diagnosis:
    """Diagnose a lake's snapshot and traffic, with any further evidence. Nothing is written."""
    from clwl_spark.services.diagnose_estate import cached_diagnosis, examine  # noqa: PLC0415

    snapshot_id = context.snapshot(options.snapshot, options.at)

    def compute() -> Diagnosis:
        with options.files() as files:
            estate = examine(context, snapshot_id, files, options.observer, options.asked)
            return _diagnose(estate, snapshot_id, files, options)

    if options.paths or options.reason is not None or options.asked:
        return compute()
    return cached_diagnosis(context, snapshot_id, compute)


@dataclass(frozen=True, slots=True)
class UploadDiagnosis:
    """A diagnosis of a lake together with the uploaded files that have these names."""

    diagnosis: Diagnosis
    names: tuple[str, ...]

    def to_json(self) -> dict[str, Any]:
        """Return the diagnosis, with `in_upload` on each cause that the files have evidence of."""
        document = self.diagnosis.to_json()
        # A member of an archive has the archive's name and a separator before its own.
        own = re.compile(rf"(?:{'|'.join(map(re.escape, self.names))})(?![\w.-])")
        for row, cause in zip(document["causes"], self.diagnosis.causes, strict=True):
            row["in_upload"] = any(own.match(x.file) for x in cause.evidence)
        return document


def diagnose_uploads(
    context: "Context", uploads: Sequence[tuple[str, bytes]], options: DiagnoseOptions
) -> UploadDiagnosis:
    """Diagnose a lake's snapshot and traffic, with evidence that is given as names and content."""
    from clwl_spark.services.diagnose_estate import examine  # noqa: PLC0415

    snapshot_id = context.snapshot(options.snapshot, options.at)
    with options.files(uploads) as files:
        estate = examine(context, snapshot_id, files, options.observer)
        # Otherwise the snapshot's own verdict would pass for one on the evidence.
        _check_recognized(files, estate)
        diagnosis = _diagnose(estate, snapshot_id, files, options)
    return UploadDiagnosis(diagnosis, tuple(name for name, _ in uploads))


def diagnose_files(settings: Settings, options: DiagnoseOptions) -> Diagnosis:
    """Diagnose evidence without a lake. Logs and dead letters need no engine either."""
    if options.snapshot or options.at:
        raise UsageError("--snapshot and --at need a lake; add --lake DIR")
    if not (options.paths or options.asked) and options.reason is None:
        raise UsageError(
            "nothing to diagnose; specify a PATH to error logs, dead letters or definitions, a "
            "--reason code, or --lake DIR"
        )
    with options.files() as files:
        if not files.readings and not files.traffic:
            return _diagnose(Estate(), None, files, options)
        from clwl_spark.services.diagnose_estate import examine  # noqa: PLC0415
        from clwl_spark.services.files import without_lake  # noqa: PLC0415

        start_spark_logs()
        with without_lake(settings, "clwl diagnose") as context:
            estate = examine(context, None, files, options.observer, options.asked)
            return _diagnose(estate, None, files, options)


def _check_recognized(files: EvidenceFiles, estate: Estate) -> None:
    if not (files.recognized or files.readings or estate.has_traffic):
        why = "; ".join(map(str, [*files.damage.listed, *files.skipped.listed][:3]))
        raise InputError(
            f"nothing can be diagnosed ({why or 'the input is empty'}). Provide error logs, "
            "amqsbcg or dmpmqmsg output, definitions or DISPLAY output"
        )


def _diagnose(
    estate: Estate, snapshot_id: str | None, files: EvidenceFiles, options: DiagnoseOptions
) -> Diagnosis:
    if (put := options.asked) and not estate.split:
        raise UsageError(
            f"definitions are needed to explain where puts to {put.target} go. Pass the output of "
            f"dmpmqcfg -a from {put.qmgr} and from the queue's hosts, or --lake DIR. If the put "
            "failed, add its --reason"
        )
    if not (snapshot_id or options.reason):
        _check_recognized(files, estate)
    found, paths = estate.found, estate.paths
    refused = [*options.failures(), *estate.failures]
    failed = failure_findings([*refused, *browsed_failures(files.browsed)], paths)
    seen = {x.reason for x in files.calls.groups}
    called = [
        *call_findings(files.calls, paths),
        *(reason_finding(x, paths) for x in options.calls() if x.name or x.reason not in seen),
    ]
    findings = [
        *found.findings,
        *log_findings(files.logs, estate.status_of),
        *(estate.guesses.applied_to(x) if x.retry else x for x in called),
        *estate.events,
        *(estate.guesses.applied_to(x) if x.retry or x.established else x for x in failed),
    ]
    examined = replace(
        found.examined,
        files=files.count,
        log_entries=files.logs.ids.total(),
        browsed_messages=files.browsed.count,
        failed_puts=sum(x.messages for x in refused),
        failed_calls=files.calls.count + len(options.calls()),
        message_ids=dict(sorted(files.logs.ids.items())),
    )
    merged = ranked(findings)
    rest = (examined, files.damage, snapshot_id, found.assumption, files.skipped)
    if split := estate.split:
        merged.sort(key=lambda x: not x.concerns(split.put))
        return PutDiagnosis(merged, *rest, split=split)
    if options.reason is None and (named := options.qmgr or options.object_name):
        merged.sort(key=lambda x: (x.impact, named not in (x.qmgr, x.object)))
    return Diagnosis(merged, *rest)
