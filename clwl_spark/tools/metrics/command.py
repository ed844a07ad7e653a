"""`clwl metrics`: a lake's metrics for Prometheus and OpenTelemetry."""

from __future__ import annotations

import json
from collections.abc import Callable, Iterable
from dataclasses import asdict, dataclass, replace
from enum import StrEnum
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final

from clwl_spark.cli.base.flags import PeriodOptions
from clwl_spark.cli.base.options import TableAccess, flag
from clwl_spark.cli.base.runner import Common, open_lake
from clwl_spark.errors import UsageError
from clwl_spark.spark.filesystem.locations import without_secrets

if TYPE_CHECKING:
    from clwl_spark.lakehouse.context import Context
    from clwl_spark.tools.metrics.metrics import LakeMetrics

_WsgiApp = Callable[[dict[str, Any], Callable[..., Any]], Iterable[bytes]]
_PORTS: Final = range(1, 65_536)


class MetricsFormat(StrEnum):
    PROMETHEUS = "prometheus"
    OTLP = "otlp"


@dataclass(frozen=True)
class MetricsOptions(PeriodOptions):
    format: str = flag(
        "--format prometheus|otlp",
        "Output format: Prometheus text, or OpenTelemetry (OTLP) JSON.",
        default=MetricsFormat.PROMETHEUS,
    )
    out: Path | None = flag(
        "--out FILE",
        "Write the metrics to this file atomically, as node_exporter's textfile collector "
        "requires.",
        kind=Path,
    )
    serve: str | None = flag(
        "--serve [HOST:]PORT",
        "Serve current metrics over HTTP for Prometheus to scrape. HOST defaults to 127.0.0.1.",
    )

    def __post_init__(self) -> None:
        _ = self.span  # An invalid time must fail now, and not at the first scrape.
        if self.format not in tuple(MetricsFormat):
            valid = ", ".join(MetricsFormat)
            raise UsageError(f"unknown metrics format {self.format!r}. Valid values: {valid}")
        if self.serve is not None:
            parse_address(self.serve)
            if self.out or self.format != MetricsFormat.PROMETHEUS:
                raise UsageError(
                    "--serve cannot be combined with --out or --format, because it always serves "
                    "the Prometheus format over HTTP. Remove those options"
                )

    def table_access(self) -> TableAccess:
        from clwl_spark.tables import GATE_RESULTS, MESSAGES, RUNS

        return TableAccess((RUNS.name, GATE_RESULTS.name), scans_messages=True, needs=MESSAGES.name)


@dataclass(frozen=True, slots=True)
class Metrics:
    """A lake's metrics, as values and as text in the requested format."""

    figures: LakeMetrics
    text: str

    def to_json(self) -> dict[str, Any]:
        figures = [asdict(x) for x in self.figures.figures]
        return {
            "at": self.figures.at.isoformat(),
            "period": self.figures.period.to_json(),
            "figures": figures,
        }


def run(context: Context, options: MetricsOptions) -> Metrics:
    """Read the lake's metrics as Prometheus text or OTLP JSON, and write any --out file."""
    from clwl_spark.cli.screen.output_files import write_output_file
    from clwl_spark.tools.metrics.metrics import otlp_request, prometheus_text, read_lake_metrics

    figures = read_lake_metrics(
        context.lake.during(options.span_in(context.zone)), context.settings
    )
    if options.format == MetricsFormat.OTLP:
        text = json.dumps(otlp_request(figures, context.lake.root), ensure_ascii=False) + "\n"
    else:
        text = prometheus_text(figures)
    if options.out is not None:
        write_output_file(options.out, text, "--out")
    return Metrics(figures, text)


def main(common: Common, options: MetricsOptions) -> int:
    """Export metrics on runs, backlog, snapshots and gates to Prometheus or OpenTelemetry.

    Counters are totals from the runs table. clwl_backlog_messages is the number of messages not
    routed yet. The lake is not changed. Alert rules and a Grafana dashboard are in conf/monitoring.

    Arrivals and failures are counted for the period of --since and --until. Without one, they are
    counted for the latest snapshot that has messages.

    [bold]Examples[/bold]

    clwl metrics --lake build/lake

    clwl metrics --lake build/lake --out /var/lib/node_exporter/clwl.prom

    clwl metrics --lake build/lake --serve 9464

    clwl metrics --lake build/lake --format otlp
    """
    # Prometheus reads standard output, so the line about the engine is left out.
    with open_lake(replace(common, quiet=True), options) as (context, screen):
        if options.serve is not None:
            _serve(context, options, *parse_address(options.serve))
            return 0
        result = run(context, options)
        if options.out is None and not common.as_json:
            screen.write(result.text)
        screen.document(result.to_json())
    return 0


def parse_address(text: str) -> tuple[str, int]:
    """Parse `[HOST:]PORT`. The host defaults to the loopback address."""
    host, _, port = text.rpartition(":")
    if not port.isdecimal() or int(port) not in _PORTS:
        raise UsageError(
            f"invalid --serve {text}: expected [HOST:]PORT with a port from 1 to 65535, such "
            "as --serve 9464"
        )
    return host.strip("[]") or "127.0.0.1", int(port)


def _serve(context: Context, options: MetricsOptions, host: str, port: int) -> None:
    from prometheus_client import make_wsgi_app, start_http_server

    from clwl_spark.cli.screen.streams import note
    from clwl_spark.tools.metrics.metrics import prometheus_registry

    # A copy of the options counts an age, such as --since 1d, from the time of the scrape.
    registry = prometheus_registry(lambda: run(context, replace(options)).figures)
    try:
        server, thread = start_http_server(port, host, registry)
    except OSError as error:
        raise UsageError(
            f"cannot listen on {host}:{port} ({error.strerror}); give --serve another port or host"
        ) from error
    server.set_app(_reporting_errors(make_wsgi_app(registry)))
    note(f"serving http://{host}:{port}/metrics; press Ctrl-C to stop")
    try:
        thread.join()
    finally:
        server.shutdown()
        server.server_close()


def _reporting_errors(answer: _WsgiApp) -> _WsgiApp:
    """Wrap a WSGI application, so that a failure is printed and answered with status 503."""
    from clwl_spark.cli.base.failures import describe_failure
    from clwl_spark.cli.screen.streams import note

    def answered(environ: dict[str, Any], start: Callable[..., Any]) -> Iterable[bytes]:
        try:
            return answer(environ, start)
        except Exception as error:  # noqa: BLE001  (the next scrape may find a lake again)
            sentence, _ = describe_failure(error)
            reason = without_secrets(sentence)
        note(f"clwl: {reason}")
        start("503 Service Unavailable", [("Content-Type", "text/plain; charset=utf-8")])
        return [f"{reason}\n".encode()]

    return answered
