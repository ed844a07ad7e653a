"""`clwl metrics`: a lake's figures for Prometheus and OpenTelemetry."""

from collections.abc import Callable, Iterable
from dataclasses import replace
from typing import Any, Final

from prometheus_client import make_wsgi_app, start_http_server

from clwl_spark.cli.commands.metrics import MetricsFormat, MetricsWords
from clwl_spark.cli.failures import failure
from clwl_spark.cli.options import Common, service_options
from clwl_spark.cli.screen import note
from clwl_spark.cli.work import Work, at_work
from clwl_spark.errors import UsageError
from clwl_spark.filesystem.locations import without_secrets
from clwl_spark.render.metrics import registry_of
from clwl_spark.services.metrics import FOOTPRINT, MetricsOptions, metrics

_App = Callable[[dict[str, Any], Callable[..., Any]], Iterable[bytes]]
_PORTS: Final = range(1, 65_536)


def run(common: Common, options: MetricsWords) -> int:
    """Write the figures, or serve them until the command is stopped, and return the exit code."""
    address = None if options.serve is None else address_of(options.serve)
    if address is not None and (options.out or options.format is not MetricsFormat.PROMETHEUS):
        raise UsageError(
            "--serve cannot be combined with --out or --format, because it always serves the "
            "Prometheus format over HTTP. Remove those options"
        )
    # Standard output is Prometheus' alone: no line on the engine.
    alone = replace(common, quiet=True)
    with at_work("metrics", alone, uses=FOOTPRINT) as work:
        if address is not None:
            _serve(work, *address)
            return 0
        result = metrics(work.context, service_options(MetricsOptions, options))
        if options.out is None and not common.as_json:
            work.screen.write(result.text)
        work.screen.document(result.to_json())
    return 0


def address_of(text: str) -> tuple[str, int]:
    """Host and port of `[HOST:]PORT`; on this machine alone unless a host is given.

    Raises:
        UsageError: it is neither.
    """
    host, _, port = text.rpartition(":")
    if not port.isdecimal() or int(port) not in _PORTS:
        raise UsageError(
            f"invalid --serve {text}: expected [HOST:]PORT with a port from 1 to 65535, such "
            "as --serve 9464"
        )
    return host.strip("[]") or "127.0.0.1", int(port)


def _serve(work: Work, host: str, port: int) -> None:
    """Answer scrapes until the process is told to end."""
    registry = registry_of(lambda: metrics(work.context).figures)
    try:
        server, thread = start_http_server(port, host, registry)
    except OSError as error:
        raise UsageError(
            f"cannot listen on {host}:{port} ({error.strerror}); give --serve another port or host"
        ) from error
    server.set_app(_refusing(make_wsgi_app(registry)))
    note(f"serving http://{host}:{port}/metrics; press Ctrl-C to stop")
    try:
        thread.join()
    finally:
        server.shutdown()
        server.server_close()


def _refusing(answer: _App) -> _App:
    """What answers scrapes, and says in one sentence, there and here, why it cannot."""

    def answered(environ: dict[str, Any], start: Callable[..., Any]) -> Iterable[bytes]:
        try:
            return answer(environ, start)
        except Exception as error:  # noqa: BLE001  (the next scrape may find a lake again)
            sentence, _ = failure(error)
            reason = without_secrets(sentence)
        note(f"clwl: {reason}")
        start("503 Service Unavailable", [("Content-Type", "text/plain; charset=utf-8")])
        return [f"{reason}\n".encode()]

    return answered
