"""Have the messages routed again that an earlier release misread in the table `messages`."""

from pyspark.sql import functions as F

from clwl_spark.lakehouse.migrations.hop_table.progress import first_whole_day
from clwl_spark.lakehouse.migrations.upgrade import Upgrade
from clwl_spark.lakehouse.runs.horizon import first_put_time
from clwl_spark.lakehouse.runs.staleness import record_stale
from clwl_spark.mq.vocabulary import RejectError
from clwl_spark.tables import OUTCOMES, REJECTED_MESSAGES
from clwl_spark.tables import columns as c
from clwl_spark.tables.normalize.by_spark import unpadded
from clwl_spark.tables.timestamps import LAST


def outdate_misread_ones(upgrade: Upgrade) -> None:
    """Mark the results as stale from the first message that would now be read differently.

    The releases up to 1.2 took a padded name for that of another queue manager, and stored it in
    the key of the result. Those up to 1.5 rejected a message ID that is not hexadecimal.
    """
    lake = upgrade.lake
    is_padded = F.col(c.QMGR) != unpadded(c.QMGR)
    has_text_id = F.col(c.ERROR) == RejectError.BAD_MESSAGE_ID.value
    outcomes = lake.read(OUTCOMES.name).where(is_padded)
    rejected = lake.read(REJECTED_MESSAGES.name).where(is_padded | has_text_id)
    misread = outcomes.select(c.PUT_TIME).union(rejected.select(c.PUT_TIME))
    # A day from which messages were deleted cannot be restated.
    since = first_put_time(misread.where(F.unix_micros(c.PUT_TIME) >= first_whole_day(lake)))
    if since < LAST:
        fault = "misread padded names or message IDs"
        record_stale(lake, [since], f"an earlier release {fault}")
        upgrade.note(f"An earlier release {fault}. Run `clwl restate`.")
