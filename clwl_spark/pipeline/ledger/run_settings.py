"""The settings that earlier runs routed with, which a restatement has to use again."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from datetime import timedelta
from typing import Any, Final

import structlog

from clwl_spark.delta.lake import Lake
from clwl_spark.delta.periods import Period
from clwl_spark.errors import LakeStateError
from clwl_spark.mq.vocabulary import Duplicates
from clwl_spark.routing.options import RouteOptions
from clwl_spark.settings import duration, duration_text
from clwl_spark.tables import RUNS
from clwl_spark.tables.moments import FIRST, micros
from clwl_spark.tables.runs import NEWEST_PUT_TIME, RESTATES

_TTL: Final = "binding_ttl"
_SETTINGS: Final = {_TTL: _TTL, "exit_function": "exit", "message_exit": "message_exit"}
"""The setting for each column of `runs`. `RouteOptions` uses the columns' names."""
_DEFAULTS: Final = RouteOptions()
_Row = Mapping[str, Any]


def as_last_run(lake: Lake, options: RouteOptions) -> RouteOptions:
    """Return the options, with the latest run's settings in place of those that were not given.

    Raises:
        LakeStateError: that run used an exit, and none was given.
    """
    runs = _newest_first(lake)
    routing = next((x for x in runs if not x[RESTATES]), None)
    if routing and routing["outcomes_version"] is not None and "duplicates" not in options.given:
        options = replace(options, duplicates=Duplicates.REJECT)
    return _as_in(runs[:1], options)


def as_routed(lake: Lake, options: RouteOptions, period: Period) -> RouteOptions:
    """Return the options, with the settings of a period's runs in place of those not given.

    Raises:
        LakeStateError: a setting was not given, and is an exit or differs between those runs.
    """
    runs = _newest_first(lake)
    if any(x["outcomes_version"] is not None for x in runs):
        # Otherwise the duplicates that those runs rejected would now be routed.
        options = replace(options, duplicates=Duplicates.REJECT)
    return _as_in([*_of_period(runs, period)] or runs[:1], options)


def _newest_first(lake: Lake) -> list[_Row]:
    names = ("batch_id", "outcomes_version", NEWEST_PUT_TIME, RESTATES, *_SETTINGS)
    return [*lake.in_memory(RUNS.name, names=names).sort_by("batch_id").to_pylist()[::-1]]


def _of_period(runs: Sequence[_Row], period: Period) -> Iterator[_Row]:
    """Yield the runs whose results in the period no restatement has replaced."""
    start = _start(period)
    for run in runs:
        if run[NEWEST_PUT_TIME] and micros(run[NEWEST_PUT_TIME]) >= start:
            yield run
        if run[RESTATES] and _start(Period.from_text(run[RESTATES])) <= start:
            return


def _start(period: Period) -> int:
    return FIRST if period.since is None else period.since


def _as_in(runs: Sequence[_Row], options: RouteOptions) -> RouteOptions:
    for column, setting in _SETTINGS.items():
        value = getattr(options, column)
        now = duration_text(value) if isinstance(value, timedelta) else value
        used = [*dict.fromkeys(x[column] for x in runs if x[column] is not None)]
        if used in ([], [now]):
            continue
        listed = " and ".join(x or "none" for x in used)
        if setting in options.given or value != getattr(_DEFAULTS, column):
            why = f"{setting} was {listed} in earlier runs and is now {now or 'none'}"
            structlog.get_logger().warning("other setting", why=f"{why}, so outcomes may change")
        elif column == _TTL and len(used) == 1:
            options = replace(options, binding_ttl=duration(used[0]))
        else:
            # An exit is never loaded from here: whoever can write a table could then run code.
            raise LakeStateError(
                f"the messages were routed with {setting} {listed}. Specify the value to use now, "
                f"for example with --set {setting}={next(filter(None, used))}"
            )
    return options
