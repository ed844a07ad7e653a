"""`clwl`: runs a command, and turns what goes wrong into one sentence.

Exit codes: 0 done, 1 a quality gate said no, 2 wrong usage or bad input, 3 anything else, 130 and
143 stopped by Ctrl-C and by SIGTERM. `cli.commands` declares the commands; what one does is in
the module of its name, imported only when it runs, so that `clwl --help` starts no Spark.
"""

import atexit
import gc
import os
import signal
import sys
import threading
import traceback
from collections.abc import Callable, Sequence
from contextlib import suppress
from copy import copy
from functools import cache
from typing import Annotated, Final, NoReturn

import typer

from clwl_spark.cli.commands import (
    advise,
    ask,
    assert_,
    collect,
    conform,
    ddl,
    demo,
    diagnose,
    diff,
    doctor,
    explain,
    explain_reallocation,
    export,
    generate,
    incident,
    ingest,
    init,
    insights,
    lint,
    load,
    maintain,
    metrics,
    reallocate,
    report,
    repository,
    restate,
    review,
    route,
    separation,
    serve,
    share_queue,
    shares,
    snapshots,
    state,
    topics,
    trace,
    unload,
    upgrade,
    validate,
    what_if,
    where,
    xmitq,
)
from clwl_spark.cli.exit_codes import INTERRUPTED, NOBODY_READS, TERMINATED, WRONG_USAGE
from clwl_spark.cli.help_screen import HelpCommand, HelpGroup
from clwl_spark.cli.options import with_options
from clwl_spark.errors import ClwlError, TaskError
from clwl_spark.filesystem.locations import without_secrets
from clwl_spark.spark.signals import StoppedError, ending_on_signals
from clwl_spark.version import __version__

_OBJECTS_BETWEEN_COLLECTIONS: Final = 50_000
PANELS: Final = {
    "Main tasks": (route.route, explain.explain, review.review, diagnose.diagnose, serve.serve),
    "Getting started": (doctor.doctor, demo.demo, generate.generate),
    "Cluster configuration": (
        collect.collect,
        ingest.ingest,
        snapshots.snapshots,
        diff.diff,
        export.export,
        validate.validate,
        lint.lint,
        assert_.assert_,
        repository.repository,
        topics.topics,
    ),
    "Routing and analysis": (
        load.load,
        unload.unload,
        restate.restate,
        trace.trace,
        incident.incident,
        conform.conform,
        shares.shares,
        advise.advise,
        what_if.what_if,
        insights.insights,
    ),
    "Queries and reports": (ask.ask, report.report),
    "Transmission queues and shared queues": (
        where.where,
        xmitq.xmitq,
        reallocate.reallocate,
        explain_reallocation.explain_reallocation,
        separation.separation,
        share_queue.share_queue,
    ),
    "Lake maintenance": (
        init.init,
        ddl.ddl,
        maintain.maintain,
        upgrade.upgrade,
        state.state,
        metrics.metrics,
    ),
}

app = typer.Typer(
    name="clwl",
    cls=HelpGroup,
    rich_markup_mode="rich",
    pretty_exceptions_enable=False,
    context_settings={"help_option_names": ["-h", "--help"]},
)


def main(argv: Sequence[str] | None = None) -> int:
    """Run a `clwl` command and return its exit code.

    `argv` holds the arguments after `clwl`, and defaults to `sys.argv[1:]`. Errors are printed to
    standard error, not raised. The exit code is 0 for success, 1 for a failed check, 2 for invalid
    usage or input, and 3 for any other failure.
    """
    words = list(sys.argv[1:] if argv is None else argv)
    # Libraries leave hundreds of thousands of objects, which are there to stay.
    gc.set_threshold(_OBJECTS_BETWEEN_COLLECTIONS)
    if "PYSPARK_GATEWAY_PORT" in os.environ:
        from clwl_spark.spark.spark_submit import apart_from_output

        with apart_from_output():
            return _guarded(words)
    return _guarded(words)


def job(command: str) -> Callable[..., int]:
    """Return a `main` function that runs one command, for use in a spark-submit script."""

    def run(argv: Sequence[str] | None = None) -> int:
        return main([command, *(sys.argv[1:] if argv is None else argv)])

    return run


def task() -> None:
    """Run the command in `sys.argv` without exiting, for a Databricks wheel task.

    Such a task ignores exit codes. It fails on an exception, and on any exit, even with code 0.

    Raises:
        TaskError: the command failed; its error message is on standard error.
    """
    words = sys.argv[1:]
    if code := _guarded(words):
        raise TaskError(
            f"clwl {_command_name(words)}exited with code {code}; see standard error for the cause"
        )


def program() -> NoReturn:
    """Run `clwl` as the main program, then flush the output and exit the process.

    This skips Python's teardown of imported libraries, which takes a tenth of a short command's
    time.
    """
    code = main()
    threading._shutdown()  # type: ignore[attr-defined]  # noqa: SLF001
    atexit._run_exitfuncs()  # noqa: SLF001
    for stream in (sys.stdout, sys.stderr):
        with suppress(OSError, ValueError):
            stream.flush()
    os._exit(code)


def _guarded(words: Sequence[str]) -> int:
    """Run the words; whatever goes wrong becomes a sentence and an exit code."""
    try:
        with ending_on_signals():
            tree = _tree(_command_name(words[:1]).rstrip())
            return int(tree(words, prog_name="clwl", standalone_mode=False) or 0)
    except typer.TyperException as error:
        _complain(
            f"{error.format_message().rstrip('. ')} (see `clwl {_command_name(words)}--help`)"
        )
        return WRONG_USAGE
    except StoppedError as stop:
        return TERMINATED if signal.SIGTERM in stop.args else INTERRUPTED
    except (KeyboardInterrupt, typer.Abort):
        return INTERRUPTED
    except SystemExit as error:
        # Typer and Rich end so where what they write to is closed, as by `| head`.
        if isinstance(error.__context__, BrokenPipeError):
            return NOBODY_READS
        raise
    except Exception as error:  # noqa: BLE001  (the one guard: users get a sentence)
        return _report_failure(error, verbose=not {"--verbose", "-v"}.isdisjoint(words))


@cache
def _tree(name: str) -> Callable[..., int | None]:
    """`clwl` with the command of a name alone, or with all: typer takes a tenth of a second then.

    Args:
        name: of the command; '' = all.
    """
    tree = copy(app)
    tree.registered_commands = [x for x in app.registered_commands if name in ("", x.name)]
    return typer.main.get_command(tree)


@app.callback(invoke_without_command=True)
def _clwl(
    context: typer.Context,
    *,
    version: Annotated[bool, typer.Option("--version", help="Show the version.")] = False,
) -> None:
    """Predict where each message goes in an IBM MQ cluster, and explain why.

    [bold]Start with[/bold]

    clwl doctor [dim]# check this machine[/dim]

    clwl demo [dim]# route the messages of a sample cluster[/dim]
    """
    if version:
        sys.stdout.write(f"clwl {__version__}\n")
        raise typer.Exit
    if context.invoked_subcommand is None:
        sys.stdout.write(context.get_help())
        raise typer.Exit(WRONG_USAGE)


for _panel, _commands in PANELS.items():
    for _command in _commands:
        _name = _command.__name__.strip("_").replace("_", "-")
        app.command(_name, cls=HelpCommand, rich_help_panel=_panel)(with_options(_command))


def _report_failure(error: Exception, *, verbose: bool) -> int:
    """Say what went wrong in one sentence; return the exit code."""
    from clwl_spark.render.terminal import printable

    if verbose:
        stack = without_secrets("".join(traceback.format_exception(error)))
        sys.stderr.write(printable(stack, "\t\n"))
    if isinstance(error, ClwlError):
        sentence, exit_code = str(error), error.exit_code
    else:
        # This imports PySpark, which a machine that only collects need not have.
        from clwl_spark.cli.failures import failure

        sentence, exit_code = failure(error)
    _complain(sentence)
    for note in getattr(error, "__notes__", ()) if isinstance(error, ClwlError) else ():
        sys.stderr.write(printable(f"\n{note}\n", "\n"))
    return exit_code


def _complain(sentence: str) -> None:
    """One line on standard error, whatever the names in it hold."""
    from clwl_spark.render.terminal import diagnostic

    sys.stderr.write(diagnostic(f"clwl: {without_secrets(' '.join(sentence.split()))}"))


def _command_name(words: Sequence[str]) -> str:
    """The command among the words, for a hint; `''` if there is none."""
    names = {command.name for command in app.registered_commands}
    return next((f"{word} " for word in words if word in names), "")
