"""Explain where one put goes."""

from dataclasses import dataclass
from typing import Final

from clwl_spark.analyses.explain import explain as study
from clwl_spark.analyses.explain.explain import PlanCache, explain_by
from clwl_spark.mq import jms
from clwl_spark.mq import vocabulary as v
from clwl_spark.rules.exit import load_exit
from clwl_spark.services.context import Context, TableAccess
from clwl_spark.tables import SNAPSHOTS
from clwl_spark.time_options import Moment

FOOTPRINT: Final = TableAccess(needs=SNAPSHOTS.name)


@dataclass(frozen=True, slots=True)
class ExplainOptions:
    """A put, and the snapshot to explain it in. The fields are the options of `clwl explain`."""

    qmgr: str
    object_name: str
    object_qmgr: str = ""
    object_type: str = v.ObjectType.QUEUE
    snapshot: str | None = None
    at: Moment | None = None
    via: str = v.Via.LOCAL
    bind: str = v.Bind.AS_Q_DEF
    scope: str = v.Reach.ALL
    empty_history: bool = False
    length: int = 0

    def __post_init__(self) -> None:
        jms.expand_uri(self)


def explain(context: Context, options: ExplainOptions) -> study.Explanation:
    """Return the put's candidates, the rules that eliminated them, and the remaining routes."""
    snapshot = context.snapshot(options.snapshot, options.at) if options.at else options.snapshot
    request = study.ExplainRequest(
        qmgr=options.qmgr,
        object_name=options.object_name,
        object_qmgr=options.object_qmgr,
        object_type=options.object_type,
        snapshot_id=snapshot,
        via=options.via,
        bind=options.bind,
        scope=options.scope,
        semantics=context.semantics(),
        exit_function=load_exit(context.settings.exit),
        empty_history=options.empty_history,
        length=options.length,
    )
    if context.is_long_lived:
        return explain_by(context.cache(PlanCache), context.source, request)
    return study.explain(context.source, request)
