"""Choose the length of a chart's bars. Lengths are in microseconds."""

from datetime import datetime
from typing import Final

from clwl_spark.tables.counts import BUCKET
from clwl_spark.tables.timestamps import DAY, HOUR, to_epoch_micros

_WIDTHS: Final = (
    *(count * BUCKET for count in (1, 2, 3)),
    *(count * HOUR for count in (1, 2, 3, 4, 6, 12)),
    *(count * DAY for count in (1, 2, 4, 7, 14, 28, 56, 112, 224, 448)),
)
"""Round lengths, from that of a row of `traffic`. Each is at most twice the one before."""


def bucket_width(first_put: datetime, last_put: datetime, most: int) -> int:
    """Return the shortest round length that cuts a period into at most `most` buckets."""
    first = to_epoch_micros(first_put)
    last = to_epoch_micros(last_put)
    fitting = (width for width in _WIDTHS if last // width - first // width < most)
    return next(fitting, _WIDTHS[-1])
