"""Warn about snapshots that no quality gate has checked, or keep routing from using them."""

from collections.abc import Sequence

import structlog

from clwl_spark.errors import ClwlError, LakeStateError, first_names
from clwl_spark.pipeline.snapshots.checked import unchecked_snapshots
from clwl_spark.services.context import Context


def require_checked(
    context: Context, reported: Sequence[str] = (), error: type[ClwlError] = LakeStateError
) -> list[str]:
    """Return the unchecked snapshots, and warn if one of them was not yet `reported`.

    Raises:
        LakeStateError: there is one, and the setting `unchecked_snapshots` is "reject". `error`
            selects another class.
    """
    names = unchecked_snapshots(context.source)
    problem = f"the quality gates have not checked snapshot(s) {first_names(names)}"
    if names and context.settings.unchecked_snapshots == "reject":
        raise error(
            f'{problem} in lake {context.source.root}, and unchecked_snapshots is "reject"; '
            "nothing was routed. Run `clwl validate` first"
        )
    if set(names).difference(reported):
        why = f"{problem}, but routing uses them. Run `clwl validate`"
        structlog.get_logger().warning("unchecked snapshots", why=why)
    return names
