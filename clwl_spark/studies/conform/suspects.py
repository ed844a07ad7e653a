"""Of which channels something is supposed, where a queue manager has too many to try all.

Each supposition is tried on all of its candidates. But up to the first disagreement all went as
foretold, so what explains it is about a channel that this message could have taken.
"""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import Final

import pyarrow.compute as pc

from clwl_spark.studies.conform.evidence import SEEN, Evidence
from clwl_spark.tables import columns as c

_MOST_PAIRS: Final = 150_000
"""Of a channel and a candidate, that are in memory together; each is some sixteen rows."""
_FEWEST: Final = 4
_CHANNEL: Final = [c.DEST_QMGR, c.CHANNEL]


def with_suspects(x: Evidence, first: int) -> Evidence:
    """The evidence, with `suspects` where it has too many channels and candidates.

    They are the channels of the message of put_seq `first`, as many as there is room for: first
    those to where it was seen, then its routes, then the others.
    """
    if _pairs(x) <= _MOST_PAIRS:
        return x
    put = x.puts.iloc[int(x.puts[c.PUT_SEQ].searchsorted(first))]
    seen = {y for y in (put[SEEN[1]], put[SEEN[2]]) if isinstance(y, str)}
    rows = x.candidates.filter(pc.field(c.PLAN_ID) == int(put[c.PLAN_ID])).to_pylist()
    rows.sort(key=lambda y: (seen.isdisjoint(y[z] for z in _CHANNEL), bool(y[c.ELIMINATED_BY])))
    channels = dict.fromkeys((y[c.DEST_QMGR], y[c.CHANNEL]) for y in rows)
    room = max(_MOST_PAIRS // x.candidates.num_rows, _FEWEST)
    fewer = replace(x, suspects=frozenset([*channels][:room]))
    return fewer if _pairs(fewer) < _pairs(x) else x


def in_parts(evidence: Sequence[Evidence]) -> Iterator[list[Evidence]]:
    """Queue managers whose suppositions fit into memory together, in order."""
    part: list[Evidence] = []
    pairs = 0
    for x in evidence:
        if part and pairs + _pairs(x) > _MOST_PAIRS:
            yield part
            part, pairs = [], 0
        part.append(x)
        pairs += _pairs(x)
    if part:
        yield part


def _pairs(x: Evidence) -> int:
    channels = x.candidates.group_by(_CHANNEL).aggregate([]) if x.suspects is None else x.suspects
    return len(channels) * len(x.candidates)
