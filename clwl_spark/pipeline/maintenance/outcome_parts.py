"""A lake's outcomes in memory, those of some queue managers at a time.

Queue managers do not know of one another, so each part can be replayed by itself. The outcomes of
one queue manager are never parted, however many they are.

Source: SEMANTICS 5.
"""

from collections import Counter
from collections.abc import Collection, Mapping, Sequence
from typing import Final
from urllib.parse import unquote

import pyarrow as pa
import pyarrow.compute as pc
from pyarrow.dataset import FileSystemDataset

from clwl_spark.delta.lake import Lake
from clwl_spark.delta.local_tables import read_among
from clwl_spark.delta.transactions import transactions_of_files
from clwl_spark.errors import EngineError
from clwl_spark.pipeline.maintenance.replay import ANSWER, NOT_KNOWN, ORDER, Outcomes, outcomes_of
from clwl_spark.pipeline.state.saved_states import Position
from clwl_spark.tables import OUTCOMES
from clwl_spark.tables import columns as c

_COLUMNS: Final = (*ANSWER, *ORDER)


class OutcomeParts:
    """The files of `outcomes` that are of some batches, or of one that is not known any more."""

    def __init__(
        self,
        lake: Lake,
        application: str,
        batches: Collection[int],
        restated: int,
        starts: Mapping[str, Position],
    ) -> None:
        """Read no row yet; the transactions of `application` say which batch a file is of.

        The batches up to `restated` count as that one. A sender's outcomes before its position in
        `starts` are left out.

        Raises:
            EngineError: the lake is elsewhere, or the table needs Spark.
        """
        outcomes = lake.dataset(OUTCOMES.name)
        if outcomes is None:
            raise EngineError(
                f"cannot verify the routing results of lake {lake.root}: clwl must read their "
                "files directly, but only Spark can access them. Copy the lake to a local folder "
                "and verify the copy"
            )
        batch_of = transactions_of_files(lake.path(OUTCOMES.name), application)
        self._starts = starts
        self._none = lake.arrow_schema(OUTCOMES.name).empty_table().select(_COLUMNS)
        self._files: list[tuple[int, FileSystemDataset]] = []
        for x in outcomes.get_fragments():
            batch = batch_of.get(unquote(x.path), NOT_KNOWN)
            if batch in batches or batch == NOT_KNOWN:
                file = FileSystemDataset([x], outcomes.schema, x.format, x.filesystem)
                self._files.append((batch if batch == NOT_KNOWN else max(batch, restated), file))

    def senders(self, most: int) -> list[list[str]]:
        """The queue managers of each part: they have at most so many outcomes, or it is one."""
        counts: Counter[str] = Counter()
        for _, file in self._files:
            for rows in file.to_batches([c.QMGR]):
                counted = (x.to_pylist() for x in rows[c.QMGR].value_counts().flatten())
                counts.update(dict(zip(*counted, strict=True)))
        parts: list[list[str]] = []
        room = 0
        for qmgr, count in counts.items():
            if count > room:
                parts.append([])
                room = most
            parts[-1].append(qmgr)
            room -= count
        return parts

    def of(self, qmgrs: Sequence[str]) -> Outcomes:
        """The outcomes of these queue managers."""
        wanted = (c.QMGR, pa.array(qmgrs, pa.string()))
        tables = [
            (batch, self._kept(read_among(file, [*_COLUMNS], wanted).cast(self._none.schema)))
            for batch, file in self._files
        ]
        return outcomes_of([(NOT_KNOWN, self._none), *tables])

    def _kept(self, rows: pa.Table) -> pa.Table:
        if not self._starts:
            return rows
        at = pc.index_in(rows[c.QMGR], pa.array([*self._starts]))
        ends = zip(*((x.put_seq, x.span.newest) for x in self._starts.values()), strict=True)
        put_seq, put_time = (pa.array(x).take(at) for x in ends)
        is_late = pc.and_(
            rows[c.OUT_OF_ORDER], pc.greater(rows[c.PUT_TIME].cast(pa.int64()), put_time)
        )
        return rows.filter(pc.or_(pc.greater(rows[c.PUT_SEQ], put_seq), is_late).fill_null(True))
