"""Create a lake's tables."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any, Final

from clwl_spark.pipeline.maintenance import creation
from clwl_spark.services.context import Context, TableAccess
from clwl_spark.store.lake import Creation

FOOTPRINT: Final = TableAccess(reads=())


@dataclass(frozen=True, slots=True)
class InitResult:
    """For each table, whether it was created and which columns were added."""

    lake: str
    tables: Sequence[Creation]

    def to_json(self) -> dict[str, Any]:
        """Return the document of `clwl init --json`."""
        return {"lake": self.lake, **creation.to_json(self.tables)}


def init(context: Context) -> InitResult:
    """Create the tables that do not exist yet. Existing tables keep their rows."""
    return InitResult(context.lake.root, creation.create_tables(context.lake))
