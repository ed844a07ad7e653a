"""Work out who may put to a queue, from authority records.

This runs in Python, because the engines share no SQL for matching generic profiles.
"""

from collections.abc import Iterable, Mapping
from typing import Any, Final, NamedTuple

import pyarrow as pa

from clwl_spark.mq.algorithm.authority import most_specific_profile
from clwl_spark.mq.vocabulary import SCTQ
from clwl_spark.tables import columns as c

TABLE: Final = "put_authority"
SCHEMA: Final = pa.schema(
    [
        ("qmgr", pa.string()),
        ("entity_type", pa.string()),
        ("entity", pa.string()),
        ("profile", pa.string()),
        ("may_put", pa.bool_()),
    ]
)
PUT: Final = "PUT"


class PutPermission(NamedTuple):
    qmgr: str
    entity_type: str
    entity: str
    profile: str
    may_put: bool


def put_permissions(rows: Iterable[Mapping[str, Any]], name: str = SCTQ) -> list[PutPermission]:
    """Return whether each principal and group may put to a queue name, given rows of `authorities`.

    Grain: one per queue manager and entity that has a matching profile, in that order.
    """
    # By (queue manager, entity type, entity): the authorities that each profile grants.
    records: dict[tuple[str, str, str], dict[str, str]] = {}
    for row in rows:
        if row[c.OBJTYPE] == "QUEUE":
            holder = (row[c.QMGR], row[c.ENTITY_TYPE], row[c.ENTITY])
            records.setdefault(holder, {})[row[c.PROFILE]] = row[c.AUTHORITIES] or ""

    permissions = []
    for holder, profiles in sorted(records.items()):
        profile = most_specific_profile(profiles, name)
        if profile is not None:
            may_put = PUT in profiles[profile].split(",")
            permissions.append(PutPermission(*holder, profile, may_put))
    return permissions
