"""Where a command writes: results on standard output, progress and notes on standard error."""

import json
import os
import re
import sys
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager, nullcontext, redirect_stdout
from dataclasses import dataclass
from io import TextIOWrapper
from typing import Any, Final, TextIO

import structlog
from rich.console import Console, Group, RenderableType
from rich.progress import BarColumn, MofNCompleteColumn, Progress, SpinnerColumn, TextColumn

from clwl_spark.cli.screen.terminal import PIPED_WIDTH, SafeRenderable, printable, stderr_line
from clwl_spark.logs import OnProgress

_CONTROLS: Final = re.compile("[\x7f-\x9f]")
"""Control characters that `json` does not escape. U+009B starts a terminal command, like ESC [."""


@dataclass(frozen=True)
class Screen:
    """The output of one run of a command.

    Attributes:
        out: standard output, as it was before `others_to_stderr`.
        as_json: results are one JSON document.
        quiet: no progress and no summary.
        engine: the engine's name; blank if the command needs none.
        extra: returns the keys that are added to a JSON document along with `engine`.
    """

    out: TextIO
    as_json: bool = False
    quiet: bool = False
    engine: str = ""
    extra: Callable[[], Mapping[str, Any]] = dict

    def show(self, *parts: RenderableType) -> None:
        if self.as_json or self.quiet:
            return
        width = None if self.out.isatty() or "COLUMNS" in os.environ else PIPED_WIDTH
        # Names may hold brackets and colons, as topic strings do; styles are those of `Text`.
        console = Console(file=self.out, width=width, markup=False, emoji=False)
        console.print(SafeRenderable(Group(*parts)), crop=False)

    def document(self, content: Mapping[str, Any] | Sequence[Mapping[str, Any]]) -> None:
        """Print a command's result as JSON with the engine's name, but only with `--json`."""
        if not self.as_json:
            return
        if self.engine:
            extra = self.extra()
            if isinstance(content, Mapping):
                content = {**content, **extra, "engine": content.get("engine") or self.engine}
            else:
                content = [{**document, **extra, "engine": self.engine} for document in content]
        text = json.dumps(content, indent=2, ensure_ascii=False, default=str)
        self.out.write(_CONTROLS.sub(lambda match: f"\\u{ord(match[0]):04x}", text) + "\n")
        self.out.flush()

    def write(self, text: str) -> None:
        """Write raw text to standard output, replacing control characters only on a terminal."""
        # Switch a file or a pipe to UTF-8 if its encoding cannot represent the text.
        if isinstance(self.out, TextIOWrapper) and not self.out.isatty():
            try:
                text.encode(self.out.encoding, "surrogateescape")
            except UnicodeEncodeError:  # An escape would change the meaning of exported MQSC.
                self.out.reconfigure(encoding="utf-8")
        self.out.write(printable(text, "\t\n") if self.out.isatty() else text)

    def note(self, *lines: str) -> None:
        """Print lines on standard error, also with `--json` or `--quiet`."""
        for line in lines:
            note(line)

    @contextmanager
    def others_to_stderr(self) -> Iterator[None]:
        """With `--json`, redirect anything else that is printed to standard error."""
        with redirect_stdout(sys.stderr) if self.as_json else nullcontext():
            yield

    @contextmanager
    def progress(self, event: str) -> Iterator[OnProgress]:
        """Yield a progress callback that draws a bar on a terminal, and logs lines elsewhere."""
        if self.quiet or not sys.stderr.isatty():
            logger = structlog.get_logger()
            yield lambda stage, done, total: logger.info(event, stage=stage, done=done, total=total)
            return
        columns = (SpinnerColumn(), TextColumn("{task.description}"), BarColumn())
        with Progress(
            *columns, MofNCompleteColumn(), console=Console(stderr=True), transient=True
        ) as bars:
            tasks: dict[str, Any] = {}

            def on_progress(stage: str, done: int, total: int) -> None:
                if stage not in tasks:
                    tasks[stage] = bars.add_task(stage, total=total or None)
                bars.update(tasks[stage], completed=done, total=total or None)

            yield on_progress


def note(line: str) -> None:
    """Print one line on standard error, with any control characters replaced."""
    sys.stderr.write(stderr_line(line))
