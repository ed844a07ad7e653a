"""Warn about snapshots that no quality gate has checked, or keep routing from using them."""

from collections.abc import Sequence
from dataclasses import replace

import structlog

from clwl_spark.errors import first_names
from clwl_spark.pipeline.snapshots.listing import UncheckedSnapshotError, unchecked_snapshots
from clwl_spark.routing.options import RouteOptions, route_options
from clwl_spark.services.context import Context


def gated_options(context: Context) -> RouteOptions:
    """Return the options for routing the lake itself, where `unchecked_snapshots` applies."""
    rejects = context.settings.unchecked_snapshots == "reject"
    return replace(route_options(context.settings), only_checked=rejects)


def require_checked(context: Context, reported: Sequence[str] = ()) -> list[str]:
    """Return the unchecked snapshots, and warn if one of them was not yet `reported`.

    Raises:
        UncheckedSnapshotError: there is one, and the setting `unchecked_snapshots` is "reject".
    """
    names = unchecked_snapshots(context.source)
    if names and context.settings.unchecked_snapshots == "reject":
        raise UncheckedSnapshotError.of(context.source, names)
    if set(names).difference(reported):
        problem = f"the quality gates have not checked snapshot(s) {first_names(names)}"
        why = f"{problem}, but routing uses them. Run `clwl validate`"
        structlog.get_logger().warning("unchecked snapshots", why=why)
    return names
