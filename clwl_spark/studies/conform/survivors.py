"""What the rules leave of very many choices, most of which are alike.

A supposed change leaves the choices without its channel as they are, and the queues of a cluster
differ in little but their names. So of choices that are alike to the rules, one is judged.

Source: SEMANTICS 4.
"""

from itertools import pairwise
from typing import Any, Final

import numpy as np
import pandas as pd
import pyarrow as pa
from numpy.typing import NDArray

from clwl_spark.mq.vocabulary import Algorithm
from clwl_spark.rules import eliminate
from clwl_spark.rules.marking import CHOICE_KEY, in_play
from clwl_spark.spark.frames import frame_from_arrow, to_arrow
from clwl_spark.tables import columns as c

_NAMES: Final = (c.DEST_QMGR, c.DEST_OBJECT, c.CHANNEL)
"""Of these the rules ask only whether two rows of a choice have the same."""
_UNASKED: Final = (c.STATUS, c.CLWLWGHT, c.ELIMINATED_BY)
_ROW: Final = "row"


def survive(spark: Any, rows: pa.Table, algorithm: Algorithm) -> pa.Table:  # noqa: ANN401
    """The rows that rules leave, by plan_id.

    Args:
        spark: the session.
        rows: of `route_candidates`; what they were eliminated by is not looked at.
        algorithm: which order of the rules.
    """
    rows = rows.sort_by([(x, "ascending") for x in CHOICE_KEY])
    inputs = rows.drop_columns([*_UNASKED])
    stands_for = _first_alike(inputs)
    judged = pa.array(np.unique(stands_for))
    frame = frame_from_arrow(spark, inputs.take(judged).append_column(_ROW, judged))
    left = to_arrow(eliminate(frame, algorithm).where(in_play()).select(_ROW))
    survivors = rows.filter(np.isin(stands_for, left[_ROW].to_numpy()))
    at = survivors.schema.get_field_index(c.ELIMINATED_BY)
    return survivors.set_column(
        at, survivors.field(at), pa.nulls(survivors.num_rows, survivors.field(at).type)
    )


def _first_alike(rows: pa.Table) -> NDArray[np.int64]:
    """(rows,) the one in its place in the first choice that is alike; choices are in order."""
    cells: pd.DataFrame = rows.to_pandas(strings_to_categorical=True)
    place = cells.groupby([*CHOICE_KEY]).cumcount()
    choice = (place == 0).cumsum()
    for name in _NAMES:
        cells[name] = place.groupby([choice, cells[name].cat.codes]).transform("min")
    seen = [x for x in cells if x not in CHOICE_KEY]
    kinds = cells.groupby(seen, sort=False, dropna=False, observed=True).ngroup().to_numpy()
    starts = [*np.flatnonzero(place == 0).tolist(), len(cells)]
    first_starts: dict[bytes, int] = {}
    first = [first_starts.setdefault(kinds[a:b].tobytes(), a) for a, b in pairwise(starts)]
    offsets: NDArray[np.int64] = np.repeat(np.array(first, np.int64), np.diff(starts))
    return offsets + place.to_numpy()
