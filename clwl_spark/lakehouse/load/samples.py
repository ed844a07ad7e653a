"""The sample cluster in `data/samples`, and its messages."""

import csv
from collections import Counter
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from itertools import chain
from operator import itemgetter
from pathlib import Path
from typing import Any

import pyarrow as pa

from clwl_spark.lakehouse.load.tabular.series import expand_series, parse_series
from clwl_spark.tables import MESSAGES
from clwl_spark.tables import columns as c
from clwl_spark.tables.timestamps import to_epoch_micros


def samples_folder() -> Path:
    """Return the folder of the sample cluster's files, in the package or in a checkout."""
    package = Path(__file__).parents[2]
    packaged = package / "samples"
    return packaged if packaged.is_dir() else package.parent / "data" / "samples"


def sample_messages(path: Path, day: int = 0) -> list[tuple[Any, ...]]:
    """Expand the demo's CSV file of puts into rows of `messages`, with put_seq in time order.

    With `day`, the same puts are made that many days later, with new message IDs and opens.
    """
    with path.open(encoding="utf-8", newline="") as lines:
        series_rows = [*csv.DictReader(lines)]
    # The earlier days are needed too, because put_seq continues from theirs.
    days = [
        sorted(_expand_puts(series_rows, number), key=itemgetter(c.PUT_TIME))
        for number in range(day + 1)
    ]
    last: Counter[str] = Counter()
    for put in chain(*days):
        last[put[c.QMGR]] += 1
        put[c.PUT_SEQ] = last[put[c.QMGR]]
    return [tuple(map(put.get, MESSAGES.names)) for put in days[day]]


def _expand_puts(series_rows: list[dict[str, str]], day: int) -> Iterator[dict[str, Any]]:
    """Expand the demo's rows of count and interval into one day's single puts.

    They are not validated, because the demo shows how routing rejects a bad bind.

    A "series" is one such row: it stands for `count` puts from the time `start` on. `day` is the
    number of days to add to that time.
    """
    first_puts = []
    series = []
    # The generated IDs derive from a series' number, so each day continues the numbering.
    first_number = day * len(series_rows) + 1
    for number, row in enumerate(series_rows, first_number):
        start = datetime.fromisoformat(row["start"]) + timedelta(days=day)
        first_puts.append({**row, c.PUT_TIME: start})
        series.append(
            parse_series(number, row, to_epoch_micros(start), {name: name for name in row})
        )

    table = pa.Table.from_pylist(first_puts, MESSAGES.arrow(MESSAGES.names))
    for puts, _ in expand_series(table, series, ()):
        for put in puts.to_pylist():
            yield put | {c.PUT_TIME: put[c.PUT_TIME].astimezone(UTC)}
