"""The type of a table row on the driver."""

from typing import Any

Row = dict[str, Any]
"""Values by column name."""
