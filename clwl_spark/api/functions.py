"""The commands that need no open lake."""

from collections.abc import Mapping, Sequence
from datetime import timedelta
from numbers import Integral
from pathlib import Path
from typing import Any, Unpack

from clwl_spark.api.arguments import (
    CollectOptions,
    Paths,
    ReviewOptions,
    SharingOptions,
    as_dict,
    as_path,
    as_paths,
    as_text,
    check_type,
    checked,
    optional_path,
    settings_for,
)
from clwl_spark.api.document import CheckResult, Result
from clwl_spark.cli.base.session import without_lake
from clwl_spark.cli.commands import collect
from clwl_spark.cli.commands import ddl as ddl_command
from clwl_spark.cli.commands import doctor as doctor_command
from clwl_spark.cli.screen.gates import rule_list
from clwl_spark.errors import SetupError, UsageError
from clwl_spark.lakehouse.questions.asking import QuestionList, ViewList
from clwl_spark.logs import start_library_logs
from clwl_spark.routing.paths.put_volume import PutVolume
from clwl_spark.rows import without_keys
from clwl_spark.snapshots.collect.client import display_script
from clwl_spark.spark.doctor import doctor_report
from clwl_spark.time_options import TimeOption
from clwl_spark.tools.ask import command as ask
from clwl_spark.tools.ask.screen import questions_table
from clwl_spark.tools.lint import command as lint
from clwl_spark.tools.repository import command as repository
from clwl_spark.tools.repository.screen import render_refresh_costs, render_simulation
from clwl_spark.tools.review import command as review_command
from clwl_spark.tools.review.result import Review
from clwl_spark.tools.review.screen import review_lines
from clwl_spark.tools.share_queue import command as sharing
from clwl_spark.tools.share_queue.simulation import SharingResult


@checked
def doctor(
    *,
    engine: str | None = None,
    config: str | Path | None = None,
    settings: Mapping[str, object] | None = None,
) -> CheckResult[doctor_command.DoctorResult]:
    """Check the libraries, Java and both engines, or a running Spark session and its executors.

    The arguments are those of `lake`. To try whether the executors share a lake's folders, pass the
    settings `lake` or `catalog`, and `checkpoints`.
    """
    result = doctor_command.run(settings_for("", "", engine, config, settings))
    return CheckResult(
        result, [doctor_report(result.checks)], failed=result.failed, _error=SetupError
    )


@checked
def review(
    before: str | Path, after: str | Path | None = None, **options: Unpack[ReviewOptions]
) -> CheckResult[Review]:
    """Check whether an MQSC change is safe, without a lake.

    Pass the current definitions as `before`, and either the changed ones as `after` or a `script`.

    >>> cw.review("data/samples/topology", script="DEPOT1.mqsc", back_out="undo").verdict
    'ok'

    Returns:
        The `verdict` and the `findings`. The result is true if the review passed.
    """
    settings = settings_for("", "")
    start_library_logs(settings.log)
    with without_lake(settings, "clwl review") as context:
        command = review_options({**options, "before": before, "after": after})
        using = context.using(exit_function=options.get("exit_function"))
        return review_result(review_command.run(using, command))


def review_options(options: Mapping[str, Any]) -> review_command.ReviewOptions:
    """Convert the Python API's keyword arguments to the options of `clwl review`."""
    values = without_keys(options, ["exit_function"])
    values["puts"] = as_puts(options.get("puts"))
    values |= {x: as_paths(options.get(x, ())) for x in ("script", "assertions", "traffic")}
    values |= {x: optional_path(options.get(x)) for x in ("back_out", "accept_file", "junit")}
    values |= {x: [options[x]] for x in ("accept", "member") if isinstance(options.get(x), str)}
    return review_command.ReviewOptions(**values)


def as_puts(puts: Mapping[tuple[str, str], int] | None) -> list[PutVolume]:
    """Convert {(queue manager, queue): message count} to `PutVolume`s, or raise `UsageError`."""
    example = "{('QM1', 'ORDERS'): 3}"
    volumes = []
    for key, count in as_dict("puts", puts or {}, example).items():
        match key:
            case (str(qmgr), str(name)) if name and isinstance(count, Integral) and int(count) > 0:
                volumes.append(PutVolume(qmgr, name, messages=float(count)))
            case _:
                raise UsageError(
                    f"invalid puts {puts!r}: expected a dict that maps (queue manager, queue) "
                    f"pairs to positive message counts, as in {example}"
                )
    return volumes


def review_result(result: Review) -> CheckResult[Review]:
    """Wrap the review of an MQSC change as a printable API result that is true if it passed."""
    return CheckResult(result, [*review_lines(result)], failed=result.failed)


@checked
def ddl(
    place: str | Path = "",
    *,
    catalog: str = "",
    clustered: bool = False,
    tags: Mapping[str, str] | None = None,
) -> Result[ddl_command.DdlScript]:
    """Generate the SQL that creates a lake's tables. The result's `sql` has all statements.

    Args:
        place: Folder or URI of the lake.
        catalog: The `catalog.schema` of the lake. Use this instead of `place`.
        clustered: Use liquid clustering for the messages and outcomes.
        tags: Tags for each table. They require `catalog`.
    """
    pairs = [f"{x}={y}" for x, y in as_dict("tags", tags or {}, "{'team': 'mq'}").items()]
    result = ddl_command.run(settings_for(place, catalog), ddl_command.DdlOptions(clustered, pairs))
    return Result(result, [result.sql])


@checked
def collect_files(
    inventory: str | Path, **options: Unpack[CollectOptions]
) -> CheckResult[collect.Collection]:
    """Query the running queue managers in an inventory file, and save their replies as files.

    `OpenLake.collect` also ingests them.

    Returns:
        The `folder` of replies. It has `failed` if a queue manager did not answer.
    """
    result = collect.run(collect_options(inventory, options))
    return CheckResult(result, failed=result.failed)


def collect_script() -> str:
    """Return the DISPLAY commands that `OpenLake.collect` sends, as a runmqsc script."""
    return display_script()


@checked
def lint_rules(gates: Paths = ()) -> Result[lint.LintRules]:
    """List the built-in lint rules, and your own in the files or folders `gates`."""
    result = lint.LintRules(lint.LintOptions(gates=as_paths(gates)).suites.all)
    return Result(result, [rule_list(result.rules)])


def questions() -> Result[QuestionList]:
    """List the built-in queries that `OpenLake.ask` runs."""
    result = ask.list_questions()
    return Result(result, [questions_table(result.questions)])


def views() -> Result[ViewList]:
    """List the built-in SQL views and their columns."""
    return Result(ask.list_views())


@checked
def simulate_repository(
    events: str | Path,
    *,
    qmgr: str | None = None,
    at: TimeOption | timedelta | None = None,
    object_name: str | None = None,
) -> Result[repository.RepositorySimulation]:
    """Simulate how cluster repositories learn about objects, as `clwl repository --events` does.

    Args:
        events: TOML file of events.
        qmgr: Only report on this queue manager.
        at: When to stop, as a timestamp or as a `timedelta` since the start.
        object_name: Only report on this object.
    """
    result = repository.simulate_events(as_path(events), qmgr, at, object_name)
    return Result(result, [render_simulation(result.cluster, result.knowledge)])


@checked
def refresh_cost(
    sizes: int | Sequence[int], *, full: int = 2, queues: int = 10
) -> Result[repository.RefreshCosts]:
    """Count the messages that REFRESH CLUSTER causes.

    Args:
        sizes: Numbers of queue managers in the cluster.
        full: How many of them are full repositories.
        queues: Queues on each partial repository.
    """
    counts = [sizes] if isinstance(sizes, int) else list(sizes)
    for count in counts:
        check_type("sizes", count, int)
    result = repository.estimate_refresh(counts, full, queues)
    return Result(result, [render_refresh_costs(result.refresh, full, queues)])


@checked
def share_queue(**options: Unpack[SharingOptions]) -> Result[SharingResult]:
    """Simulate how a queue-sharing group distributes the messages of a shared queue.

    >>> cw.share_queue(get={"QM1": 2, "QM2": 2}, put={"QM1": 100})
    """
    command = sharing_options(options)
    result = sharing.run(None, command)
    return Result(result, [*sharing.show(None, command, result)])


def sharing_options(options: Mapping[str, Any]) -> sharing.ShareQueueOptions:
    """Convert the Python API's keyword arguments to the options of `clwl share-queue`."""
    values = {**options, "scenario": optional_path(options.get("scenario"))}
    values |= {x: as_dict(x, options[x], "{'QM1': 1}") for x in ("get", "busy") if x in options}
    return sharing.ShareQueueOptions(**values)


def collect_options(inventory: str | Path, options: CollectOptions) -> collect.CollectOptions:
    """Convert the Python API's keyword arguments to the options of `clwl collect`."""
    values: dict[str, Any] = {**options}
    for name in values.keys() & {"out", "timeout", "deadline", "keep"}:
        values[name] = (as_path if name == "out" else as_text)(values[name])
    return collect.CollectOptions(as_path(inventory), **values)
