"""The declarations of all tables in a lake: columns, types, keys, ranges and descriptions.

Source: CONTRACT.md. Columns that the contract does not name are additions of this package.
"""

from typing import Final

from clwl_spark.tables.account import JOB_JOURNAL, STORED_DOUBTS
from clwl_spark.tables.administration import (
    ACTIONS,
    APPLICATION_STATUS,
    AUTHORITIES,
    CAPTURES,
    DEFINITIONS,
    LISTENERS,
    MESSAGE_CHANNEL_STATUS,
    MESSAGE_CHANNELS,
    QUEUE_STATUS,
)
from clwl_spark.tables.backlogs import HELD_TABLES
from clwl_spark.tables.counts import COUNT_MARKS, GATE_MARKS, PATH_COUNTS, PATHS
from clwl_spark.tables.declare import Column, Table
from clwl_spark.tables.gates import GATE_FAILURES, GATE_RESULTS
from clwl_spark.tables.hops import (
    HOP_BATCHES,
    HOP_ENDINGS,
    HOP_RESULTS,
    HOP_SAVED_STATES,
    HOP_STATES,
    HOPS,
    XMITQ_LINKS,
)
from clwl_spark.tables.loading import (
    CONFIG_EVENTS,
    COUNTER_READINGS,
    EVENT_MARKS,
    LOAD_REJECTS,
    LOADS,
    OBSERVED_COUNTS,
    OBSERVED_ROUTES,
    OPEN_HANDLES,
    REPEATED_PUTS,
    SIGHTINGS,
    STATUS_EVENTS,
)
from clwl_spark.tables.routing import (
    MESSAGES,
    OUTCOMES,
    REJECTED_MESSAGES,
    ROUTE_CANDIDATES,
    ROUTE_PLANS,
)
from clwl_spark.tables.runs import (
    BALANCE_HISTORY,
    DATA_CHANGES,
    ROUTER_MEMORY,
    RUNS,
    SAVED_STATES,
    SNAPSHOT_RESETS,
)
from clwl_spark.tables.topics import TOPIC_CONFLICTS, TOPIC_COSTS
from clwl_spark.tables.topology import (
    CHANNEL_STATUS,
    CLUSTER_CHANNELS,
    CLUSTER_SENDERS,
    INGEST_REJECTS,
    INGESTED_FILES,
    QUEUE_MANAGERS,
    QUEUES,
    SNAPSHOT_CHANGES,
    SNAPSHOT_REPLACEMENTS,
    SNAPSHOTS,
    SUBSCRIPTIONS,
    TOPICS,
    VIEWS,
)
from clwl_spark.tables.waiting import (
    CHANNEL_EVENTS,
    REALLOCATION_CHOICES,
    REALLOCATION_EVENTS,
    REALLOCATIONS,
    SWITCHED_MESSAGES,
    SWITCHES,
)

__all__ = [
    "ACTIONS",
    "ADMINISTRATION",
    "APPLICATION_STATUS",
    "AUTHORITIES",
    "BALANCE_HISTORY",
    "CAPTURES",
    "CHANNEL_EVENTS",
    "CHANNEL_STATUS",
    "CLUSTER_CHANNELS",
    "CLUSTER_SENDERS",
    "CONFIG_EVENTS",
    "COUNTER_READINGS",
    "COUNT_MARKS",
    "DATA_CHANGES",
    "DEFINITIONS",
    "EVENT_MARKS",
    "GATE_FAILURES",
    "GATE_MARKS",
    "GATE_RESULTS",
    "HELD_TABLES",
    "HOPS",
    "HOP_BATCHES",
    "HOP_ENDINGS",
    "HOP_RESULTS",
    "HOP_SAVED_STATES",
    "HOP_STATES",
    "INGESTED_FILES",
    "INGEST_REJECTS",
    "JOB_JOURNAL",
    "LISTENERS",
    "LOADS",
    "LOAD_REJECTS",
    "MESSAGES",
    "MESSAGE_CHANNELS",
    "MESSAGE_CHANNEL_STATUS",
    "OBSERVED_COUNTS",
    "OBSERVED_ROUTES",
    "OPEN_HANDLES",
    "OUTCOMES",
    "PATHS",
    "PATH_COUNTS",
    "QUEUES",
    "QUEUE_MANAGERS",
    "QUEUE_STATUS",
    "REALLOCATIONS",
    "REALLOCATION_CHOICES",
    "REALLOCATION_EVENTS",
    "REJECTED_MESSAGES",
    "REPEATED_PUTS",
    "ROUTED",
    "ROUTER_MEMORY",
    "ROUTE_CANDIDATES",
    "ROUTE_PLANS",
    "RUNS",
    "SAVED_STATES",
    "SIGHTINGS",
    "SNAPSHOTS",
    "SNAPSHOT_CHANGES",
    "SNAPSHOT_CONTENT",
    "SNAPSHOT_REPLACEMENTS",
    "SNAPSHOT_RESETS",
    "STATUS_EVENTS",
    "STATUS_TABLES",
    "STORED_DOUBTS",
    "SUBSCRIPTIONS",
    "SWITCHED_MESSAGES",
    "SWITCHES",
    "TABLES",
    "TOPICS",
    "TOPIC_CONFLICTS",
    "TOPIC_COSTS",
    "TOPOLOGY",
    "TOPOLOGY_TABLES",
    "VIEWS",
    "WITH_MESSAGES",
    "XMITQ_LINKS",
    "Column",
    "Table",
]

TOPOLOGY: Final = (
    QUEUE_MANAGERS,
    CLUSTER_CHANNELS,
    CHANNEL_STATUS,
    QUEUES,
    TOPICS,
    SUBSCRIPTIONS,
    VIEWS,
)
ADMINISTRATION: Final = (
    QUEUE_STATUS,
    AUTHORITIES,
    MESSAGE_CHANNELS,
    ACTIONS,
    APPLICATION_STATUS,
    MESSAGE_CHANNEL_STATUS,
    LISTENERS,
    CAPTURES,
    DEFINITIONS,
)
"""The tables of a snapshot that routing does not read. They are created when first needed."""
SNAPSHOT_CONTENT: Final = (*TOPOLOGY, CLUSTER_SENDERS, *ADMINISTRATION)
"""The tables whose rows are a snapshot's content."""

STATUS_TABLES: Final = (CHANNEL_STATUS.name, MESSAGE_CHANNEL_STATUS.name)
TOPOLOGY_TABLES: Final = tuple(table.name for table in TOPOLOGY)
WITH_MESSAGES: Final = (*TOPOLOGY_TABLES, MESSAGES.name)
ROUTED: Final = (*WITH_MESSAGES, OUTCOMES.name)
"""The tables whose size estimates the amount of work."""

TABLES: Final[dict[str, Table]] = {
    table.name: table
    for table in (
        SNAPSHOTS,
        *TOPOLOGY,
        CLUSTER_SENDERS,
        *ADMINISTRATION,
        INGEST_REJECTS,
        INGESTED_FILES,
        SNAPSHOT_CHANGES,
        SNAPSHOT_REPLACEMENTS,
        MESSAGES,
        OUTCOMES,
        REJECTED_MESSAGES,
        ROUTE_PLANS,
        ROUTE_CANDIDATES,
        BALANCE_HISTORY,
        ROUTER_MEMORY,
        SNAPSHOT_RESETS,
        RUNS,
        SAVED_STATES,
        DATA_CHANGES,
        REALLOCATIONS,
        REALLOCATION_EVENTS,
        REALLOCATION_CHOICES,
        CHANNEL_EVENTS,
        SWITCHES,
        SWITCHED_MESSAGES,
        HOPS,
        HOP_BATCHES,
        HOP_STATES,
        HOP_SAVED_STATES,
        HOP_ENDINGS,
        PATHS,
        PATH_COUNTS,
        COUNT_MARKS,
        *HELD_TABLES,
        STORED_DOUBTS,
        JOB_JOURNAL,
        XMITQ_LINKS,
        TOPIC_COSTS,
        TOPIC_CONFLICTS,
        GATE_RESULTS,
        GATE_FAILURES,
        GATE_MARKS,
        OBSERVED_COUNTS,
        LOADS,
        LOAD_REJECTS,
        REPEATED_PUTS,
        SIGHTINGS,
        OPEN_HANDLES,
        OBSERVED_ROUTES,
        STATUS_EVENTS,
        CONFIG_EVENTS,
        EVENT_MARKS,
        COUNTER_READINGS,
    )
}
