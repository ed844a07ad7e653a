"""Check that what a command shows fits terminals of several widths."""

import io
import re
from collections import Counter

from rich.console import Console, Group

from clwl_spark.cli.screen.streams import Screen
from clwl_spark.cli.screen.terminal import SafeRenderable

WIDTHS = (60, 80, 120)
_NAME = re.compile(r"[\w./%]*[A-Z0-9][\w./%]*")
_COMMAND = re.compile(r"clwl [a-z]|\b[A-Z]{3,} [A-Z]{3,}\b|^\* | \+$")


def lines_of(*parts, width=100):
    """Return the lines that a terminal of this width shows."""
    console = Console(file=io.StringIO(), width=width, color_system=None)
    console.print(SafeRenderable(Group(*parts)), crop=False)
    return console.file.getvalue().splitlines()


def watch_screen(monkeypatch):
    """Return a list that collects everything that commands show, also under --json."""
    parts, show = [], Screen.show

    def watched(screen, *shown):
        parts.extend(shown)
        show(screen, *shown)

    monkeypatch.setattr(Screen, "show", watched)
    return parts


def check_fits(parts):
    """Check that no name is broken or lost, and that only one word or command can overflow."""
    names = Counter(_NAME.findall("\n".join(lines_of(*parts, width=100_000))))
    for width in WIDTHS:
        lines = lines_of(*parts, width=width)
        shown = Counter(_NAME.findall("\n".join(lines)))
        assert (names - shown, shown.keys() - names.keys()) == ({}, set()), "\n".join(lines)
        for line in lines:
            words = re.sub(r"^ *(- |\d+[. ] |\w+: )?", "", line).split()
            assert len(line) <= width or len(words) == 1 or _COMMAND.search(line), (width, line)
