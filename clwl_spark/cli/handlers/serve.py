"""`clwl serve`: run the explorer until it is stopped."""

import os
import sys
import webbrowser
from threading import Thread

from clwl_spark.cli.commands.serve import ServeWords
from clwl_spark.cli.options import Common
from clwl_spark.cli.setup import settings_of
from clwl_spark.cli.work import at_work
from clwl_spark.services.context import TableAccess
from clwl_spark.tables import SNAPSHOTS
from clwl_spark.web.guard import Access
from clwl_spark.web.server import Limits, create_app, listen, server_for, url_of


def run(common: Common, options: ServeWords) -> int:
    """Serve the lake, and return the exit code."""
    access = Access.for_address(options.host, options.allow_host, os.environ.get("CLWL_TOKEN"))
    # A folder need not exist yet. A catalog's schema must, or opening it would create it.
    needs = SNAPSHOTS.name if settings_of(common).catalog else None
    with (
        listen(options.host, options.port) as listener,
        at_work("serve", common, uses=TableAccess(scans_messages=True, needs=needs)) as work,
    ):
        limits, url = Limits(seconds=options.timeout), url_of(listener, access)
        app = create_app(work.context, access, limits, common.config)
        work.screen.document({"url": url})
        if not common.as_json:
            # Not through `show`, which would wrap a long URL and print nothing with --quiet.
            work.screen.write(f"The explorer is at {url}\nPress Ctrl-C to stop.\n")
            work.screen.out.flush()
        if options.browser and _has_desktop():
            Thread(target=webbrowser.open, args=(url,), daemon=True).start()
        server_for(app).run([listener])
    return 0


def _has_desktop() -> bool:
    """Without a display, `webbrowser` would start a text browser in this terminal."""
    has_display = sys.platform == "darwin" or {"DISPLAY", "WAYLAND_DISPLAY"} & os.environ.keys()
    return sys.stdout.isatty() and bool(has_display)
