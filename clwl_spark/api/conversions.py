"""Convert results to pandas DataFrames and to JSON values."""

import json
from collections.abc import Iterable, Mapping, Sequence
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    import pandas as pd


def rows_to_pandas(rows: Iterable[Mapping[str, Any]], names: Sequence[str]) -> "pd.DataFrame":
    """Return rows as a pandas DataFrame with these columns, even if there are no rows.

    A column of integers with nulls gets the type Int64, so that they do not become floats.
    """
    import pandas as pd  # noqa: PLC0415  (showing a result as text does not need it)

    records = list(rows)
    columns: dict[str, Any] = {}
    for name in names:
        values = [row[name] for row in records]
        present = [value for value in values if value is not None]
        is_whole = bool(present) and all(type(value) is int for value in present)
        gaps = is_whole and len(present) < len(values)
        columns[name] = pd.array(values, dtype="Int64") if gaps else values
    return pd.DataFrame(columns, columns=list(names))


def as_json(document: object) -> Any:  # noqa: ANN401
    """Return a copy of the document with only JSON's types, converted as `--json` does."""
    return json.loads(json.dumps(document, default=str))
