"""`clwl serve`. It is declared here, because the explorer is itself built on `commands`."""

import os
import sys
from collections.abc import Sequence
from dataclasses import dataclass
from threading import Thread

from clwl_spark.cli.base.flags import PeriodOptions
from clwl_spark.cli.base.options import TableAccess, flag
from clwl_spark.cli.base.runner import LakeOrFiles, load_settings, open_lake


@dataclass(frozen=True)
class ServeOptions(PeriodOptions):
    port: int | None = flag(
        "--port N",
        "Port to listen on. Default: 8414, or any free port if that one is in use.",
        kind=int,
        min=0,
        max=65535,
    )
    host: str = flag(
        "--host ADDRESS",
        "Address for the web server to listen on. By default, only this machine can connect.",
        default="127.0.0.1",
    )
    allow_host: Sequence[str] = flag(
        "--allow-host NAME",
        "Also accept HTTP requests for this host name, such as that of a reverse proxy. "
        "May be repeated.",
        default=(),
    )
    timeout: int = flag(
        "--timeout SECONDS",
        "Time limit for answering one request from the web page. A what-if that routes every "
        "message again gets ten times this limit.",
        default=60,
        min=1,
    )
    browser: bool = flag(
        "--browser/--no-browser",
        "Open the web page in your browser, if the command runs in a desktop terminal.",
        default=True,
    )


def main(common: LakeOrFiles, options: ServeOptions) -> int:
    """Explore the lake in a browser: see the cluster, follow a put and try a change.

    The explorer shows what is broken, a map, the path of any put, and the review of a script.
    It never writes to the lake. New snapshots and batches appear without a restart. Its JSON API is
    described at /api/openapi.json. Press Ctrl-C to stop.

    Every request needs the access token, which is part of the printed URL. It is read from the
    environment variable CLWL_TOKEN, or else generated.

    [bold]Examples[/bold]

    clwl serve --lake build/lake

    clwl serve --lake build/lake --port 9000 --no-browser
    """
    import webbrowser

    from clwl_spark.spark.machine import prepare_long_run

    prepare_long_run()  # The allocators read their settings when their libraries load.

    from clwl_spark.tables import SNAPSHOTS
    from clwl_spark.tools.explorer import server
    from clwl_spark.tools.explorer.guard import Access

    access = Access.for_address(options.host, options.allow_host, os.environ.get("CLWL_TOKEN"))
    # A folder need not exist yet. A catalog's schema must, or opening it would create it.
    needs = SNAPSHOTS.name if load_settings(common).catalog else None
    tables = TableAccess(scans_messages=True, needs=needs)
    with (
        server.listen(options.host, options.port) as listener,
        open_lake(common, options, tables=tables) as (context, screen),
    ):
        limits = server.RequestLimits(seconds=options.timeout)
        url = server.url_of(listener, access)
        during = context.during(options.span_in(context.zone))
        app = server.create_app(during, access, limits, common.config)
        screen.document({"url": url})
        if not common.as_json:
            # Not through `show`, which would wrap a long URL and print nothing with --quiet.
            screen.write(f"The explorer is at {url}\nPress Ctrl-C to stop.\n")
            screen.out.flush()
        if options.browser and _has_desktop():
            Thread(target=webbrowser.open, args=(access.single_use_url(url),), daemon=True).start()
        server.server_for(app).run([listener])
    return 0


def _has_desktop() -> bool:
    """Return whether stdout is a desktop's terminal; else `webbrowser` may open a text browser."""
    has_display = sys.platform == "darwin" or {"DISPLAY", "WAYLAND_DISPLAY"} & os.environ.keys()
    return sys.stdout.isatty() and bool(has_display)
