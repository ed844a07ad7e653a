"""Read a DataFrame as a feed's delivery."""

from dataclasses import dataclass, replace
from typing import Any

from clwl_spark.errors import UsageError
from clwl_spark.spark.materialize import releasing
from clwl_spark.spark.user_frames import Frame
from clwl_spark.store.lake import Lake
from clwl_spark.tables.require import message_columns
from clwl_spark.traffic.dataframes import FrameLoadResult, _read_batch
from clwl_spark.traffic.earlier_closes import with_earlier_closes
from clwl_spark.traffic.feeds.model import Delivery, FeedChange
from clwl_spark.traffic.feeds.period import FeedPeriod
from clwl_spark.traffic.feeds.replace import replace_period
from clwl_spark.traffic.fingerprint import SOURCE
from clwl_spark.traffic.kept.by_spark import accept_with_kept_values
from clwl_spark.traffic.kept.columns import changed_types, require_fields, with_stored_types
from clwl_spark.traffic.model import FileOptions
from clwl_spark.traffic.summary import LoadSummary


@releasing()
def load_feed_frame(
    lake: Lake, messages: Frame, period: FeedPeriod, options: FileOptions
) -> LoadSummary:
    """Replace a feed's period with the rows of a DataFrame, which are read as by `load_frame`."""
    kept = with_stored_types(lake, options.kept)
    data, kept_types, kept_fields = accept_with_kept_values(
        lake.spark, messages, options.fields, kept
    )
    if data.isStreaming:
        raise UsageError("the messages are a stream; pass each batch with foreachBatch")
    used = message_columns(data) | {
        name.lower() for name in (*options.fields.values(), *kept_fields)
    }
    unused = tuple(name for name in data.columns if name.lower() not in used)
    require_fields(kept, kept_types, unused)
    batch = _read_batch(lake, data, [])
    delivery = Delivery(
        period,
        with_earlier_closes(lake, batch.puts, period.load_id) if batch.has_calls else batch.puts,
        fills_put_seq=batch.is_numbered,
        closes=[] if batch.closes is None else [batch.closes],
        kept=kept,
        kept_types=changed_types(lake, kept, [(f"the {SOURCE}", kept_types)]),
    )
    replaced = replace_period(lake, delivery, keep_repeated=options.keep_repeated)
    return replace(
        replaced, unused={SOURCE: unused} if unused else {}, loads={SOURCE: period.load_id}
    )


@dataclass(frozen=True, slots=True)
class FeedLoadResult(FrameLoadResult):
    """The result of `load_frame` for a feed. `messages` counts the puts that were added."""

    feed: FeedChange | None = None

    @classmethod
    def of(cls, summary: LoadSummary) -> "FeedLoadResult":
        return cls(
            sum(summary.rows.values()),
            already_loaded=not summary.written,
            unused=summary.unused.get(SOURCE, ()),
            load_id=summary.loads[SOURCE],
            repeated=summary.trace.repeated,
            renumbered=summary.renumbered,
            late=summary.late,
            feed=summary.feed,
        )

    def to_json(self) -> dict[str, Any]:
        """Return the counts, and what changed for the feed."""
        return FrameLoadResult.to_json(self) | {"feed": self.feed and self.feed.to_json()}
