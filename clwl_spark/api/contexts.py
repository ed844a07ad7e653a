"""The context of the API's lakes: their session, settings and skipped snapshots."""

import inspect
from collections.abc import Callable, Mapping
from contextlib import ExitStack, nullcontext
from copy import copy
from dataclasses import replace
from functools import wraps
from typing import Any, TypeVar

import pandas as pd
import structlog
from pyspark.sql import DataFrame, SparkSession

from clwl_spark.api.arguments import override_settings, settings_for
from clwl_spark.api.document import LakeAnswer
from clwl_spark.api.sessions import session_closer
from clwl_spark.cli.base.session import (
    ANY_USE,
    NEW_LAKE,
    in_session_copy,
    open_context,
    plan_without_lake,
)
from clwl_spark.engines import running_session
from clwl_spark.errors import UsageError
from clwl_spark.lakehouse.context import Context
from clwl_spark.lakehouse.ingest.in_memory import open_files
from clwl_spark.lakehouse.summary.skipped_snapshots import (
    skipped_json,
    skipped_text,
    watching_skipped,
)
from clwl_spark.logs import start_library_logs
from clwl_spark.settings import Settings
from clwl_spark.snapshots.from_files import Files
from clwl_spark.spark.conf import session_unchanged
from clwl_spark.spark.session_copies import in_session

_Class = TypeVar("_Class", bound=type)


def open_lake_context(
    settings: Settings, spark: SparkSession | None, *, may_be_new: bool
) -> tuple[Context, Callable[[], None]]:
    """Open the lake in the given or active Spark session, or start a session for it.

    Returns:
        The context, and a function that stops the session if it was started here.
    """
    if not settings.lake and not settings.catalog:
        raise UsageError('no lake specified. Use lake("DIR") or lake(catalog="CATALOG.SCHEMA")')
    start_library_logs(settings.log)
    stack = ExitStack()
    starts_session = spark is None and running_session() is None
    with nullcontext() if may_be_new else session_unchanged():
        context = stack.enter_context(
            open_context(settings, NEW_LAKE if may_be_new else ANY_USE, spark)
        )
    return context, session_closer(stack, starts_session=starts_session)


def open_files_context(files: Files) -> tuple[Context, Callable[[], None]]:
    """Read MQ configuration files into a lake in memory; return its context and close function."""
    settings, starts_session = settings_for("", ""), running_session() is None
    start_library_logs(settings.log)
    with ExitStack() as stack:
        empty = stack.enter_context(plan_without_lake(settings).open("clwl"))
        context, rejects = open_files(replace(empty, is_long_lived=True), files)
        for x in rejects:
            structlog.get_logger().warning("skipped", file=x.file, line=x.line, why=x.reason)
        return context, session_closer(stack.pop_all(), starts_session=starts_session)


def with_overrides(context: Context, **overrides: Any) -> Context:  # noqa: ANN401
    """Return a command context with the given settings overridden; None keeps a setting."""
    return replace(context, settings=override_settings(context.settings, **overrides))


def with_wrapped_methods(lake_class: _Class) -> _Class:
    """Decorate `OpenLake`: its public methods report skipped snapshots, in a session copy."""
    for name, method in inspect.getmembers(lake_class, inspect.isfunction):
        if not name.startswith("_"):
            wrapped = _report_skipped(method)
            # A topology keeps its session, and changes none of its settings.
            is_exempt = name in ("close", "topology")
            setattr(lake_class, name, wrapped if is_exempt else _work_in_session_copy(wrapped))
    return lake_class


def _work_in_session_copy(method: Callable[..., object]) -> Callable[..., object]:
    """Wrap a method to run in a new copy of the session. Its frames move there and back."""

    @wraps(method)
    def call(self: Any, *args: object, **kwargs: object) -> object:  # noqa: ANN401
        with in_session_copy(self._context) as context:
            if context is self._context:
                return method(self, *args, **kwargs)
            # Other threads may be using this lake too, so it is not changed.
            lake = copy(self)
            vars(lake)["_context"] = context
            spark = context.source.spark
            arguments = [_with_frames_in(spark, value) for value in args]
            keywords = {name: _with_frames_in(spark, value) for name, value in kwargs.items()}
            result = method(lake, *arguments, **keywords)
        return _with_frames_in(self._context.source.spark, result)

    return call


def _with_frames_in(spark: SparkSession, value: object) -> object:
    """Move a DataFrame, or those in a mapping, to a session. Anything else is returned as it is."""
    if isinstance(value, DataFrame):
        return in_session(value, spark)
    if isinstance(value, Mapping) and any(isinstance(item, DataFrame) for item in value.values()):
        return {name: _with_frames_in(spark, item) for name, item in value.items()}
    return value


def _report_skipped(method: Callable[..., object]) -> Callable[..., object]:
    """Wrap a method to report newer snapshots that it ignored because they failed validation.

    They are logged as a warning, and added to the method's result.
    """

    @wraps(method)
    def call(self: Any, *args: object, **kwargs: object) -> object:  # noqa: ANN401
        with watching_skipped(self._context) as list_skipped:
            result = method(self, *args, **kwargs)
        with session_unchanged():
            skipped = list_skipped()
            if not skipped:
                return result
            why = skipped_text(self._context, skipped)
        structlog.get_logger().warning("skipped snapshot", why=why)
        if isinstance(result, LakeAnswer):
            vars(result)["skipped_snapshots"] = skipped  # The results are frozen.
        elif isinstance(result, pd.DataFrame):
            result.attrs.update(skipped_json(skipped).items())
        return result

    return call
