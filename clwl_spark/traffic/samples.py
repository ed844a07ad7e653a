"""The small cluster of `data/samples`: its texts, and its messages from a compact list."""

import csv
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping
from datetime import UTC, datetime, timedelta
from itertools import chain
from pathlib import Path
from typing import Any

import pyarrow as pa

from clwl_spark.tables import MESSAGES
from clwl_spark.tables import columns as c
from clwl_spark.tables.timestamps import micros
from clwl_spark.traffic.tabular.series import expanded, series_of


def samples_folder() -> Path:
    """The samples: within the package, or beside it in a checkout."""
    package = Path(__file__).parents[1]
    packaged = package / "samples"
    return packaged if packaged.is_dir() else package.parent / "data" / "samples"


def sample_messages(path: Path, day: int = 0) -> list[tuple[Any, ...]]:
    """The messages of the list, in the order of the contract's columns.

    `put_seq` counts each queue manager's messages by put_time.

    Args:
        path: of the list.
        day: so many days later the same is put again, with identifiers and opens of its own.
    """
    with path.open(encoding="utf-8", newline="") as lines:
        listed = [*csv.DictReader(lines)]
    days = [sorted(_puts(listed, x), key=_by_time) for x in range(day + 1)]
    puts = [*_numbered(chain(*days))][-len(days[day]) :]
    return [tuple(map(put.get, MESSAGES.names)) for put in puts]


def _puts(listed: list[dict[str, str]], day: int) -> Iterator[dict[str, Any]]:
    """Expand the list without checking it: the demo shows how routing rejects a wrong bind."""
    starts = [datetime.fromisoformat(x["start"]) + timedelta(days=day) for x in listed]
    rows = [{**words, c.PUT_TIME: start} for words, start in zip(listed, starts, strict=True)]
    series = [
        series_of(number, words, micros(start))
        for number, (words, start) in enumerate(
            zip(listed, starts, strict=True), day * len(listed) + 1
        )
    ]
    for puts, _ in expanded(pa.Table.from_pylist(rows, MESSAGES.arrow(MESSAGES.names)), series, ()):
        for put in puts.to_pylist():
            yield put | {c.PUT_TIME: put[c.PUT_TIME].astimezone(UTC)}


def _numbered(puts: Iterable[dict[str, Any]]) -> Iterator[dict[str, Any]]:
    """The messages with the put_seq that each queue manager gives them."""
    last: defaultdict[str, int] = defaultdict(int)
    for put in puts:
        last[put[c.QMGR]] += 1
        yield {**put, c.PUT_SEQ: last[put[c.QMGR]]}


def _by_time(put: Mapping[str, Any]) -> datetime:
    put_time: datetime = put[c.PUT_TIME]
    return put_time
