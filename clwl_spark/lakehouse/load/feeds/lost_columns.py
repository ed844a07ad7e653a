"""Find the columns that a sender's puts had, and that a delivery has lost.

An optional column that turns null, or whose field is renamed, would get MQ's default unnoticed. It
stays expected until it returns, or the user unmaps it.

Source: CONTRACT, "Feeds".
"""

from collections import defaultdict
from collections.abc import Mapping, Sequence
from typing import Final, NamedTuple

from clwl_spark.lakehouse.counts.feed_senders import Sender, expected_columns
from clwl_spark.lakehouse.load.feeds.model import Delivery
from clwl_spark.lakehouse.load.write.frames import SenderSurvey
from clwl_spark.rows import Row
from clwl_spark.tables import columns as c
from clwl_spark.tables.loading import FILE

WATCHED: Final = (c.OBJECT_TYPE, c.OBJECT_QMGR, c.BIND, c.OPEN_ID, c.GROUP_ID, c.VIA, c.SCOPE)
"""The optional columns that decide where a put goes."""
_FEWEST_PUTS: Final = 20
"""Fewer puts can all have a value by chance."""


class DeliveredSenders(NamedTuple):
    """The senders to store with a delivery, and those that have `lost` each column."""

    senders: Mapping[str, Sender]
    lost: Mapping[str, Sequence[SenderSurvey]]


def compare_columns(
    delivery: Delivery, surveys: Sequence[SenderSurvey], loads: Sequence[Row]
) -> DeliveredSenders:
    """Compare each sender's columns with its previous delivery among the current `loads`.

    The last `sums` of each survey count the values of the WATCHED columns.
    """
    period = delivery.period
    by_qmgr = {survey.qmgr: survey for survey in surveys if survey.qmgr}
    of_feed = (load for load in loads if load[FILE] == period.label)
    expected = expected_columns(of_feed, period.start, by_qmgr)
    senders = {}
    lost = defaultdict(list)
    for qmgr, survey in sorted(by_qmgr.items()):
        columns = []
        for column, values in zip(WATCHED, survey.sums[-len(WATCHED) :], strict=True):
            is_expected = column in expected.get(qmgr, ()) and column not in delivery.unmapped
            if is_expected and not values:
                lost[column].append(survey)
            is_full = values == survey.rows
            stays_expected = is_expected and (is_full or not values)
            if stays_expected or (is_full and values >= _FEWEST_PUTS):
                columns.append(column)
        senders[qmgr] = Sender.of(dict(survey.half_hours), columns)
    return DeliveredSenders(senders, lost)
