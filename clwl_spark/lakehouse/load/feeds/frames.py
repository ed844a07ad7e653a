"""Read a DataFrame as a feed's delivery."""

from dataclasses import replace

from clwl_spark.lakehouse.load.dataframes.fingerprint import SOURCE
from clwl_spark.lakehouse.load.dataframes.reading import convert_frame
from clwl_spark.lakehouse.load.dataframes.user_frames import FrameLoadResult
from clwl_spark.lakehouse.load.feeds.model import Delivery
from clwl_spark.lakehouse.load.feeds.replace import replace_period
from clwl_spark.lakehouse.load.kept.columns import changed_types, with_stored_types
from clwl_spark.lakehouse.load.loaded.feed_period import FeedPeriod
from clwl_spark.lakehouse.load.model import FileOptions
from clwl_spark.lakehouse.load.summary import LoadSummary
from clwl_spark.lakehouse.load.write.earlier_closes import with_earlier_closes
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.rows import without_empty
from clwl_spark.spark.materialize import releasing
from clwl_spark.spark.user_frames import Frame
from clwl_spark.tables import MESSAGES


@releasing()
def load_feed_frame(
    lake: Lake, messages: Frame, period: FeedPeriod, options: FileOptions
) -> LoadSummary:
    """Replace a feed's period with the rows of a DataFrame, which are read as by `load_frame`."""
    kept = with_stored_types(lake, options.kept)
    file = convert_frame(lake, messages, replace(options, kept=kept))
    file.load_id = period.load_id
    puts = with_earlier_closes(lake, file, file.frames[MESSAGES.name].frame)
    delivery = Delivery(
        period,
        puts,
        rejects=file.rejects,
        doubts=file.doubts,
        closes=[] if file.closes is None else [file.closes],
        kept=kept,
        inputs=[file],
        may_have_fewer=options.replace,
        unmapped=options.unmapped,
        equal_puts=options.equal_puts,
        kept_types=changed_types(lake, kept, [(f"the {SOURCE}", file.kept_types)]),
    )
    replaced = replace_period(lake, delivery, keep_repeated=options.keep_repeated)
    return replace(
        replaced,
        rejects=tuple(file.rejects),
        warnings=(*file.warnings, *replaced.warnings),
        unused=without_empty({SOURCE: tuple(file.unused)}),
        loads={SOURCE: period.load_id},
    )


def as_frame_result(summary: LoadSummary) -> FrameLoadResult:
    """Convert the summary of `load_feed_frame` to the result of `load_frame`."""
    return FrameLoadResult(
        summary.rows[MESSAGES.name],
        already_loaded=not summary.written,
        unused=summary.unused.get(SOURCE, ()),
        load_id=summary.loads[SOURCE],
        repeated=summary.trace.repeated,
        renumbered=summary.renumbered,
        late=summary.late,
        warnings=tuple(warning.message for warning in summary.warnings),
        feed=summary.feed,
        rejects=summary.rejects,
    )
