"""The types of a table row and of a result on the driver."""

from typing import Any, Protocol

Row = dict[str, Any]
"""Values by column name."""


class HasJson(Protocol):
    """A command's result."""

    def to_json(self) -> Any:  # noqa: ANN401  (an object or a list)
        """Return the command's `--json` document."""
