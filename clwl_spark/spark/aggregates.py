"""Aggregates that are written otherwise than Spark's own, so that every engine has them."""

from itertools import count
from typing import Final

from pyspark.sql import Column
from pyspark.sql import functions as F

_FIELDS: Final = count()
"""Sail tells two aggregates of structs apart by the names of their fields alone."""


def greatest_by(value: Column | str, *order: Column | str, where: Column | None = None) -> Column:
    """`max_by` of several columns, for groups whose rows fit into an array.

    Where `max_by` or `min_by` is given a struct to order by, Sail charges each group with a whole
    batch of rows: some thousand groups use up any memory.

    Args:
        value: of the group's greatest row; of equal rows, the greatest value.
        order: what rows are compared by; null is least.
        where: the rows that count; None = all. A group without one gives null.
    """
    cells = {f"_{next(_FIELDS)}": F.col(x) if isinstance(x, str) else x for x in (*order, value)}
    row = F.struct(*(x.alias(name) for name, x in cells.items()))
    rows = F.collect_list(row if where is None else F.when(where, row))
    return F.get(F.sort_array(rows, asc=False), 0)[[*cells][-1]]
