"""The tables and views that gates can check, and which validation checks each of them."""

from collections.abc import Sequence
from typing import Final

from clwl_spark.errors import SettingsError, did_you_mean
from clwl_spark.lakehouse.validate.results import GateScope
from clwl_spark.lakehouse.views.definitions import described_views
from clwl_spark.tables import SNAPSHOT_CONTENT, TABLES

VALIDATION_VIEWS: Final[dict[str, tuple[str, ...]]] = {
    "message_words": ("day", "qmgr", "object_type", "object_name", "bind", "via", "messages"),
}
"""The views that a validation builds and a suite's `table` may name, with their columns."""
LAKE_VIEWS: Final = {name: tuple(view.columns) for name, view in described_views().items()}
PATH_TABLE_COLUMNS: Final = {
    "flows": "qmgr object_type object_name object_qmgr share is_harm disposition end_qmgr "
    "end_queue reason cause owner object detail fix",
    "flow_routes": "hop qmgr queue cluster dest_qmgr channel is_local status eliminated_by waits",
    "findings": "kind impact qmgr object detail fix",
}
"""One row per put and ending, per candidate of each choice of a queue, and per finding."""
PREVIOUS_TABLES: Final = {
    f"{table.name}_before": table for table in SNAPSHOT_CONTENT if table.name != "queue_status"
}
"""The previous snapshot's tables, loaded if a rule names one. `queue_status_before` always is."""
WITH_OWN_COLUMNS: Final = ("messages", "outcomes", "hops")
"""The tables that can have columns of the user's."""
WITH_UNKNOWN_COLUMNS: Final = (*WITH_OWN_COLUMNS, "puts")
"""Those, and the view with the kept columns. Their columns are known only when the gates run."""
SCOPE_OF_TABLE: Final = {
    **dict.fromkeys((*TABLES, *VALIDATION_VIEWS, *LAKE_VIEWS), GateScope.OUTCOMES),
    **{name: GateScope.OBSERVED for name in TABLES if name.startswith("observed_")},
    **dict.fromkeys(("snapshots", "ingest_rejects", *PATH_TABLE_COLUMNS), GateScope.TOPOLOGY),
    **{table.name: GateScope.TOPOLOGY for table in SNAPSHOT_CONTENT},
}
"""The validation that checks each table. Later entries override the first."""


def columns_by_table() -> dict[str, tuple[str, ...]]:
    tables = {name: tuple(table.names) for name, table in TABLES.items()}
    paths = {name: tuple(columns.split()) for name, columns in PATH_TABLE_COLUMNS.items()}
    return tables | paths | VALIDATION_VIEWS | LAKE_VIEWS


def require_column(where: str, table: str, name: str, columns: Sequence[str]) -> None:
    """Raise SettingsError unless a name is one of a table's columns, or a field of one."""
    if name not in columns and name.partition(".")[0] not in columns:
        raise SettingsError(
            f"{where}: table '{table}' has no column {name!r}: {did_you_mean(name, columns)}"
        )
