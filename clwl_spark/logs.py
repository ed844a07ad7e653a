"""Log lines on standard error: JSON for machines, text for a terminal.

Whatever is bound with `structlog.contextvars.bind_contextvars`, such as `run_id`, is in each line.
"""

import logging
import sys
from collections.abc import Callable
from enum import StrEnum
from typing import Final

import structlog
from structlog.typing import EventDict, Processor

from clwl_spark.spark.filesystem.locations import without_secrets

_SPARKS_LOGGERS: Final = ("DataFrameQueryContextLogger", "SQLQueryContextLogger")
"""They log errors that are also raised, which would report them twice."""

OnProgress = Callable[[str, int, int], None]
"""Is called with (stage, done, total) as work proceeds."""


def ignore_progress(_stage: str, _done: int, _of: int) -> None:
    """Do nothing: the progress callback for work that shows no progress."""


class LogFormat(StrEnum):
    """How a log line is written."""

    AUTO = "auto"
    TEXT = "text"
    JSON = "json"


class Loudness(StrEnum):
    """How much is logged on standard error."""

    QUIET = "quiet"
    NORMAL = "normal"
    VERBOSE = "verbose"


def start_logs(
    command: str, form: str, *, quiet: bool, verbose: bool = False, with_spark: bool = True
) -> None:
    """Configure a command's logging, and PySpark's if it uses Spark. `form` is a `LogFormat`."""
    loudness = Loudness.NORMAL
    if quiet or verbose:
        loudness = Loudness.QUIET if quiet else Loudness.VERBOSE
    # A person reads the demo's output even when it is piped.
    configure_logs(LogFormat(form), loudness, for_reader=command == "demo")
    if with_spark:
        start_spark_logs(verbose=verbose)
    structlog.contextvars.clear_contextvars()
    structlog.contextvars.bind_contextvars(command=command)


def start_spark_logs(*, verbose: bool = False) -> None:
    """Keep PySpark from printing the errors that it also raises. This imports PySpark."""
    try:
        from pyspark.logger import PySparkLogger  # noqa: PLC0415
    except ImportError:  # PySpark 3.5 does not print them.
        return

    for logger in _SPARKS_LOGGERS:
        PySparkLogger.getLogger(logger).setLevel("ERROR" if verbose else "CRITICAL")


def start_library_logs(form: str, *, with_spark: bool = True) -> None:
    """Log warnings and errors for the Python API, unless the program has configured structlog."""
    # An earlier command in this process, such as one with --quiet, must not hide the warnings.
    if structlog.is_configured() and _without_secrets not in structlog.get_config()["processors"]:
        return
    start_logs("api", form, quiet=True, with_spark=with_spark)
    configure_logs(LogFormat(form), Loudness.QUIET, for_reader=True)
    structlog.configure(wrapper_class=structlog.make_filtering_bound_logger(logging.WARNING))


def configure_logs(form: LogFormat, loudness: Loudness, *, for_reader: bool = False) -> None:
    """Send the package's log lines to standard error.

    Args:
        form: `AUTO` means text on a terminal and JSON elsewhere.
        loudness: `QUIET` logs only errors. `NORMAL` logs every step, but on a terminal only
            warnings, because progress and the summary are shown there.
        for_reader: `AUTO` logs as on a terminal, even if standard error is not one.
    """
    on_terminal = sys.stderr.isatty()
    interactive = on_terminal or (for_reader and form is LogFormat.AUTO)
    as_text = form is LogFormat.TEXT or (form is LogFormat.AUTO and interactive)
    last: list[Processor] = [structlog.processors.JSONRenderer(ensure_ascii=False)]
    if as_text:
        last = [_sentence_first, structlog.dev.ConsoleRenderer(colors=on_terminal)]
    structlog.configure(
        processors=[
            structlog.contextvars.merge_contextvars,
            structlog.processors.add_log_level,
            structlog.processors.TimeStamper(fmt="iso", utc=True),
            structlog.processors.format_exc_info,
            _without_secrets,
            *last,
        ],
        wrapper_class=structlog.make_filtering_bound_logger(
            _lowest_level(loudness, quiet_terminal=interactive and as_text)
        ),
        # Look up standard error for each line, because a redirected one may have been closed.
        logger_factory=lambda *_: structlog.PrintLogger(sys.stderr),
        cache_logger_on_first_use=False,
    )


def _without_secrets(_logger: object, _name: str, event: EventDict) -> EventDict:
    return {x: without_secrets(y) if isinstance(y, str) else y for x, y in event.items()}


def _sentence_first(_logger: object, name: str, event: EventDict) -> EventDict:
    """Use a structlog warning's `why` as its message, and move its event name to `log_event`."""
    if name == "warning" and "why" in event:
        event["log_event"], event["event"] = event["event"], event.pop("why")
    return event


def _lowest_level(loudness: Loudness, *, quiet_terminal: bool) -> int:
    if loudness is Loudness.NORMAL:
        return logging.WARNING if quiet_terminal else logging.INFO
    return logging.ERROR if loudness is Loudness.QUIET else logging.DEBUG
