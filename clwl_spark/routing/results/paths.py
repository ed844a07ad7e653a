"""Turn the sequences of codes that a walk gives its messages into rows of `paths`.

A code is a leg's index times CODES_PER_LEG, plus flags. A *shape* is a sequence without its
snapshot. A path's ID is the XOR of a hash of its shape's rows and a hash of its snapshot, because
the snapshots of a timeline have mostly the same shapes, whose rows are then built only once.
"""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from functools import cached_property
from itertools import pairwise
from typing import Final, NamedTuple

import numpy as np
import pyarrow as pa
from numpy.typing import NDArray

from clwl_spark.mq.algorithm import walk
from clwl_spark.mq.vocabulary import End
from clwl_spark.routing.arrow_rows import factorize_rows
from clwl_spark.routing.planning.plan_ids import spark_hash
from clwl_spark.routing.results.answers import decode_dictionaries
from clwl_spark.routing.results.hop_rows import SequenceTraits, legs_of
from clwl_spark.rows import Row, pick
from clwl_spark.tables import OUTCOMES, PATHS
from clwl_spark.tables import columns as c
from clwl_spark.tables.counts import ARRIVAL, FIRST_NAMES, OUTCOME_HOP, STEP, STEP_NAMES
from clwl_spark.tables.hops import AT_QMGR, CAME_BACK, ENDS, FIRST_PLAN_ID, HOP

NULL_TEXT: Final = "<null>"
"""Stands for a null in a row's hash, because Spark's xxhash64 would skip it."""
HASHED: Final = tuple(name for name in STEP_NAMES if name != c.SNAPSHOT_ID)
_OF_OUTCOME: Final = [name for name in STEP_NAMES if name in OUTCOMES.names]
_POSITION: Final = "position"


class _Shape(NamedTuple):
    """What the messages of one shape need of its path. The ID still lacks the snapshot.

    `order` has the positions of its codes, in the order of their rows in `paths`.
    """

    path_id: int
    order: list[int]


@dataclass(frozen=True)
class WalkPaths:
    """The paths of one walk. `legs` are those of its `WalkPlan`."""

    legs: pa.Table
    _known: dict[bytes, _Shape] = field(default_factory=dict, init=False, repr=False)

    def traits(self, sequences: Sequence[bytes]) -> SequenceTraits:
        """Return what the messages with each of some sequences have in common."""
        shapes, first_legs = self._shapes(sequences)
        new_shapes = [shape for shape in dict.fromkeys(shapes) if shape not in self._known]
        for shape, rows in zip(new_shapes, self._rows_of_shapes(new_shapes), strict=True):
            order = [row[_POSITION] for row in rows if row[HOP] != OUTCOME_HOP]
            self._known[shape] = _Shape(rows[0][c.PATH_ID], order)

        known = [self._known[shape] for shape in shapes]
        path_ids = self._snapshot_hashes[first_legs] ^ [shape.path_id for shape in known]
        options = self.legs.select([c.BIND, c.PERSISTENT]).take(first_legs)
        return SequenceTraits(
            columns=options.append_column(c.PATH_ID, pa.array(path_ids)),
            order=np.concatenate([shape.order for shape in known]),
        )

    def rows(self, sequences: Iterable[bytes]) -> pa.Table:
        """Return the rows of `paths` for some sequences. Several can have the same path."""
        schema = PATHS.arrow(PATHS.names)
        shapes, first_legs = self._shapes(sorted(sequences))
        shape_numbers = {shape: number for number, shape in enumerate(dict.fromkeys(shapes))}
        shape_rows = self._rows_of_shapes(list(shape_numbers))
        shape_ids = np.array([rows[0][c.PATH_ID] for rows in shape_rows], np.int64)
        shape_of_sequence = np.array([shape_numbers[shape] for shape in shapes], np.int64)
        all_ids = shape_ids[shape_of_sequence] ^ self._snapshot_hashes[first_legs]
        path_ids, examples = np.unique(all_ids, return_index=True)

        # Repeat a shape's rows for each of its paths, with the snapshot of that path's first leg.
        rows_by_shape = pa.array(shape_rows, pa.list_(pa.struct(schema)))
        rows_by_path = rows_by_shape.take(shape_of_sequence[examples])
        rows = rows_by_path.flatten()
        path_of_row = rows_by_path.value_parent_indices().to_numpy()
        columns = {name: rows.field(name) for name in schema.names}
        columns[c.SNAPSHOT_ID] = self.legs[c.SNAPSHOT_ID].take(first_legs[examples][path_of_row])
        columns[c.PATH_ID] = path_ids[path_of_row]
        return pa.table(columns).cast(schema)

    @cached_property
    def _snapshot_hashes(self) -> NDArray[np.int64]:
        """For each leg, the part of a path's ID that stands for its snapshot."""
        # Each distinct snapshot is hashed only once.
        snapshot_of_leg, snapshots = factorize_rows(self.legs.select([c.SNAPSHOT_ID]))
        hashes = [spark_hash([name]) for name in snapshots[c.SNAPSHOT_ID].to_pylist()]
        return np.array(hashes, np.int64)[snapshot_of_leg]

    @cached_property
    def _first_alike(self) -> NDArray[np.intp]:
        """For each leg, the index of the first leg that is equal to it apart from its snapshot."""
        kind_of_leg, _ = factorize_rows(self.legs.drop_columns(c.SNAPSHOT_ID))
        _, first_leg_of_kind = np.unique(kind_of_leg, return_index=True)
        return first_leg_of_kind[kind_of_leg]

    def _shapes(self, sequences: Sequence[bytes]) -> tuple[list[bytes], NDArray[np.int32]]:
        """Return the shape and the first leg of each sequence."""
        # All sequences are converted as one array, and then cut apart again.
        codes = np.frombuffer(b"".join(sequences), np.int32)
        byte_offsets = np.cumsum([0, *map(len, sequences)])
        legs, flags = np.divmod(codes, walk.CODES_PER_LEG)
        # Replacing each leg with its first equal one removes the snapshot from a sequence.
        shape_codes = self._first_alike[legs] * walk.CODES_PER_LEG + flags
        all_shapes = shape_codes.astype(np.int32).tobytes()
        shapes = [all_shapes[start:end] for start, end in pairwise(byte_offsets.tolist())]
        # The offsets count bytes, and are converted to the index of each sequence's first code.
        first_legs = legs[byte_offsets[:-1] // codes.itemsize]
        return shapes, first_legs

    def _rows_of_shapes(self, shapes: Sequence[bytes]) -> list[list[Row]]:
        """Return the rows of `paths` for each shape. Their ID still lacks the snapshot."""
        # Convert the leg of each distinct code to a row only once.
        used = np.unique(np.frombuffer(b"".join(shapes), np.int32))
        used_legs = decode_dictionaries(legs_of(self.legs, used)).to_pylist()
        legs = dict(zip(used.tolist(), used_legs, strict=True))
        codes_by_shape = (np.frombuffer(shape, np.int32).tolist() for shape in shapes)
        return [numbered_path(_rows_of(codes, legs)) for codes in codes_by_shape]


def _rows_of(codes: list[int], legs: dict[int, Row]) -> list[Row]:
    """Turn a message's sequence of codes into rows for its hops and its outcomes.

    `legs` has the leg of each code. The hops also get the first put's sender, plan and names.
    """
    first = legs[codes[0]]
    shared = {copy: first[name] for name, copy in FIRST_NAMES.items()}
    shared |= {c.QMGR: first[c.QMGR], FIRST_PLAN_ID: first[c.PLAN_ID]}
    rows = []
    for position, code in enumerate(codes):
        leg = legs[code]
        # The message was put to the same object here before. If the hop limit then cuts its path
        # off, it is in a loop.
        came_back = bool(code & walk.CAME_BACK)
        ends = End.LOOP.value if came_back and leg[ENDS] == End.MORE_HOPS else leg[ENDS]
        # A leg's qmgr is where its own put is made. In a hop, that column has the first sender.
        own = {AT_QMGR: leg[c.QMGR], CAME_BACK: came_back, ENDS: ends, _POSITION: position}
        rows.append(leg | shared | own)
        # Each first hop is also an outcome.
        if leg[HOP] == 1:
            rows.append(pick(leg, _OF_OUTCOME) | {HOP: OUTCOME_HOP})
    return rows


def numbered_path(rows: Sequence[Row]) -> list[Row]:
    """Sort the rows of one path, and add `path_id`, `step` and `arrival`.

    The caller still has to combine this ID with the hash of the snapshot.
    """
    # The rows of one hop are ordered by their hash, which a query can repeat.
    steps = sorted((row[HOP], _row_hash(row), index) for index, row in enumerate(rows))
    on_sender = sum(row[HOP] <= 1 for row in rows)
    path_id = 0
    numbered = []
    for step, (hop, row_hash, index) in enumerate(steps, 1):
        # With the step, two equal rows do not cancel each other out.
        path_id ^= spark_hash((str(row_hash), str(step)))
        numbered.append({**rows[index], STEP: step, ARRIVAL: step - on_sender if hop > 1 else None})
    return [row | {c.PATH_ID: path_id} for row in numbered]


def _row_hash(row: Row) -> int:
    return spark_hash(_as_text(row.get(name)) for name in HASHED)


def _as_text(value: object) -> str:
    """Format a value as Spark's cast to a string does."""
    if isinstance(value, bool):
        return str(value).lower()
    return NULL_TEXT if value is None else str(value)
