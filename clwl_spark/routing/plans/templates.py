"""Plan a stream's replies ahead, although their queue names cannot be known.

A put that names another queue manager takes the same routes whatever its queue is called (SEMANTICS
2, rows 7 to 10). So one plan for `ANY_QUEUE` is a template, which is copied for each name that
occurs.
"""

from collections import defaultdict
from collections.abc import Iterable, Mapping
from typing import Any, Final

from clwl_spark.mq.vocabulary import PlanKind, Reason
from clwl_spark.planning.facts import PLANS, ROUTES
from clwl_spark.routing.intake.blocks import INSTANCE_NAME, TEMPLATE
from clwl_spark.tables import columns as c

_NAMES: Final = {PLANS: (c.OBJECT_NAME, c.RESOLVED_OBJECT), ROUTES: (c.DEST_OBJECT,)}
Document = Mapping[str, Any]


def ignores_name(plan: Mapping[str, Any]) -> bool:
    """Return whether a plan for `ANY_QUEUE` was resolved without looking the name up."""
    is_addressed = plan[c.KIND] in (PlanKind.QMGR, PlanKind.XMITQ)
    return is_addressed and plan[c.REASON] != Reason.UNKNOWN_OBJECT_NAME


def with_instances(
    documents: Mapping[str, Document], instances: Iterable[Mapping[str, Any]]
) -> dict[str, Document]:
    """Return the facts of the senders that use templates, with a copy for each queue name."""
    wanted: dict[str, dict[int, dict[int, str]]] = defaultdict(lambda: defaultdict(dict))
    for x in instances:
        wanted[x[c.QMGR]][x[TEMPLATE]][x[c.PLAN_ID]] = x[INSTANCE_NAME]
    return {qmgr: _copied(documents[qmgr], names) for qmgr, names in wanted.items()}


def _copied(document: Document, wanted: Mapping[int, Mapping[int, str]]) -> Document:
    extended = {**document}
    for part in (x for x in _NAMES if document[x]):
        columns = extended[part] = {x: [*y] for x, y in document[part].items()}
        for at, template in enumerate(document[part][c.PLAN_ID]):
            for plan_id, name in wanted.get(template, {}).items():
                own = {c.PLAN_ID: plan_id, **dict.fromkeys(_NAMES[part], name)}
                for column, cells in columns.items():
                    cells.append(own.get(column, cells[at]))
    return extended
