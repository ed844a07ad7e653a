"""`clwl diagnose`: find out why messages do not arrive, with or without a lake.

Logs, dead letters and reason codes need no engine, so PySpark is imported only for other evidence.
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import AbstractContextManager
from dataclasses import dataclass, replace
from datetime import datetime
from pathlib import Path
from typing import TYPE_CHECKING

from clwl_spark.cli.base import flags
from clwl_spark.cli.base.options import TableAccess, TextParts, flag
from clwl_spark.cli.base.runner import Common, execute, load_settings, open_screen
from clwl_spark.errors import UsageError
from clwl_spark.spark.filesystem.locations import local_path

if TYPE_CHECKING:
    from clwl_spark.lakehouse.context import Context
    from clwl_spark.settings import Settings
    from clwl_spark.tools.diagnose.diagnose import Symptom
    from clwl_spark.tools.diagnose.files import EvidenceFiles
    from clwl_spark.tools.diagnose.result import Diagnosis


@dataclass(frozen=True)
class DiagnoseOptions(flags.PeriodOptions):
    paths: Sequence[Path] | None = flag(
        "PATH",
        "Error logs, amqsbcg or dmpmqmsg output, definitions, DISPLAY output or traffic, as "
        "files, folders or archives. Use - for standard input.",
        kind=list[Path],
        parser=local_path,
    )
    reason: int | str | None = flag(
        "--reason CODE",
        "Reason code that an application got, such as 2085. Describe its put with --from and "
        "--object.",
    )
    qmgr: str = flag("--from QM", "Queue manager where the put is made.", default="")
    object_name: str = flag(
        "--object O",
        "Queue or topic string of the put. Without --reason, its split is explained.",
        default="",
    )
    object_qmgr: str = flags.put_object_qmgr()
    object_type: str = flags.put_object_type()
    observer: str | None = flags.observer()
    encoding: str | None = flags.encoding()
    member: Sequence[str] = flags.member()
    snapshot: str | None = flags.snapshot_name()
    at: str | datetime | None = flags.snapshot_time()
    limit: int = flag("--limit N", "Causes to show; 0 shows all.", default=20, min=0)

    def __post_init__(self) -> None:
        symptom = self.symptom()
        if symptom.put_to_explain or symptom.failures():  # These reject invalid values.
            return
        names_a_put = self.reason is None and (self.qmgr or self.object_name or self.object_qmgr)
        # With evidence, one name only decides which causes come first.
        if names_a_put and not self.paths:
            raise UsageError("a put needs both --from and --object")

    def symptom(self) -> Symptom:
        """Return the reason code and the put that the user reports."""
        from clwl_spark.tools.diagnose.diagnose import Symptom

        return Symptom(self.reason, self.qmgr, self.object_name, self.object_qmgr, self.object_type)

    @property
    def has_evidence(self) -> bool:
        """Whether there are files, a reason code or a put to examine."""
        return bool(self.paths or self.reason is not None or self.symptom().put_to_explain)

    def read_evidence(self) -> AbstractContextManager[EvidenceFiles]:
        """Return a context manager that reads the given logs, dead letters and definitions."""
        from clwl_spark.tools.diagnose.files import evidence_files

        return evidence_files(self.paths or (), self.observer, self.encoding, self.member)

    def table_access(self) -> TableAccess:
        """Return the tables that `clwl diagnose` reads: the MQ configuration and the traffic."""
        from clwl_spark.tables import HOP_ENDINGS, OUTCOMES, PATHS

        routed = [x.name for x in (OUTCOMES, PATHS, HOP_ENDINGS)]
        return replace(super().table_access(), scans_messages=True, scans=routed)


def run(context: Context, options: DiagnoseOptions) -> Diagnosis:
    """Find why messages do not arrive, from a snapshot, the lake's messages and given files."""
    from clwl_spark.tools.diagnose.estate import diagnose_snapshot, known_observer
    from clwl_spark.tools.shared.latest_fixes import LatestSnapshot

    context = context.during(options.span_in(context.zone))
    snapshot_id = context.snapshot(options.snapshot, options.at)
    options = replace(options, observer=known_observer(context, snapshot_id, options.observer))
    with options.read_evidence() as files:
        if options.has_evidence:
            diagnosis = _diagnose_with_engine(context, snapshot_id, files, options)
        else:
            diagnosis = diagnose_snapshot(context, snapshot_id)
        if files.readings:
            return diagnosis
    latest = LatestSnapshot.of(context, unless=snapshot_id)
    return replace(diagnosis, findings=latest.current_findings(diagnosis.findings))


def run_without_lake(settings: Settings, options: DiagnoseOptions) -> Diagnosis:
    """Find why messages do not arrive, from only the given files and reason code.

    An engine is started only if the files contain definitions or traffic.
    """
    from clwl_spark.logs import start_spark_logs
    from clwl_spark.tools.diagnose.diagnose import diagnose_evidence
    from clwl_spark.tools.diagnose.sources import Estate

    if options.snapshot or options.at:
        raise UsageError("--snapshot and --at need a lake; add --lake DIR")
    if options.since or options.until:
        raise UsageError("--since and --until select a lake's messages; add --lake DIR")
    if not options.has_evidence:
        raise UsageError(
            "nothing to diagnose; specify a PATH to error logs, dead letters or definitions, a "
            "--reason code, or --lake DIR"
        )
    with options.read_evidence() as files:
        if not files.readings and not files.traffic:
            return diagnose_evidence(Estate(), None, files, options.symptom())
        from clwl_spark.cli.base.session import without_lake

        start_spark_logs()
        with without_lake(settings, "clwl diagnose") as context:
            return _diagnose_with_engine(context, None, files, options)


def _diagnose_with_engine(
    context: Context, snapshot_id: str | None, files: EvidenceFiles, options: DiagnoseOptions
) -> Diagnosis:
    from clwl_spark.tools.diagnose.diagnose import diagnose_evidence
    from clwl_spark.tools.diagnose.estate import examine_estate

    symptom = options.symptom()
    estate = examine_estate(context, snapshot_id, files, options.observer, symptom.put_to_explain)
    return diagnose_evidence(estate, snapshot_id, files, symptom)


def show(_context: Context | None, options: DiagnoseOptions, result: Diagnosis) -> TextParts:
    from clwl_spark.tools.diagnose.screen import render_diagnosis

    yield from render_diagnosis(result, options.limit)


def main(common: Common, options: DiagnoseOptions) -> int:
    """Find out why messages do not arrive, from logs, dead letters or definitions.

    Pass whatever you have, in any mix. The causes are listed with their evidence and a fix, most
    important first. No lake is needed. With --lake, the stored configuration and traffic are used
    too, and nothing is written.

    [bold]Examples[/bold]

    clwl diagnose AMQERR01.LOG

    clwl diagnose dumps/ dead-letters.txt puts.csv --json

    clwl diagnose dumps/ --from QM1 --object ORDERS

    clwl diagnose --lake build/lake --reason 2085 --from QM1 --object ORDERS
    """
    settings = load_settings(common)
    if settings.lake or settings.catalog:
        return execute(common, options, run, show)
    screen = open_screen(common, options, settings, with_spark=False)
    with screen.others_to_stderr():
        result = run_without_lake(settings, options)
        screen.document(result.to_json())
        screen.show(*show(None, options, result))
    return 0
