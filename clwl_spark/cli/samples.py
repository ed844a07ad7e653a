"""The small cluster of `data/samples`: its texts, and its messages from a compact list."""

import csv
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping
from datetime import datetime, timedelta
from itertools import chain
from pathlib import Path
from typing import Any

from clwl_spark.studies.load.series import Series
from clwl_spark.tables import MESSAGES
from clwl_spark.tables import columns as c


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
    for number, words in enumerate(listed, day * len(listed) + 1):
        for put in Series(number, words).puts():
            yield put | {c.PUT_TIME: put[c.PUT_TIME] + timedelta(days=day)}


def _numbered(puts: Iterable[dict[str, Any]]) -> Iterator[dict[str, Any]]:
    """The messages with the put_seq that each queue manager gives them."""
    last: defaultdict[str, int] = defaultdict(int)
    for put in puts:
        last[put[c.QMGR]] += 1
        yield {**put, c.PUT_SEQ: last[put[c.QMGR]]}


def _by_time(put: Mapping[str, Any]) -> datetime:
    put_time: datetime = put[c.PUT_TIME]
    return put_time
