"""Doubt a batch of `cw.check` in which nearly every message occurs several times."""

from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from clwl_spark.lakehouse.load.compare.multiplied import factor_of_frame, is_unstated
from clwl_spark.lakehouse.validate.reconcile import row_hash
from clwl_spark.mq.text.lists import other_than
from clwl_spark.routing.intake.numbering import has_put_seq
from clwl_spark.tables import MESSAGES
from clwl_spark.tables import columns as c
from clwl_spark.tables.require import conform_to_table
from clwl_spark.tables.routing import KEPT_VALUES


def multiplied_doubts(messages: DataFrame, rows: int, equal_puts: int) -> tuple[str, ...]:
    """Compare about `rows` messages, as they were before numbering, in all of their columns."""
    if not has_put_seq(messages):
        messages = messages.withColumn(c.PUT_SEQ, F.lit(None).cast("bigint"))
    own_values = row_hash(messages, other_than(MESSAGES.names, KEPT_VALUES))
    puts = conform_to_table(messages.withColumn(KEPT_VALUES, own_values), MESSAGES)
    factor = factor_of_frame(puts, rows)
    if not is_unstated(factor, equal_puts):
        return ()
    doubt = (
        f"nearly every row of the messages occurs {factor} times, or a multiple of that, as after "
        "a faulty join. If they are separate puts, add a column that tells them apart, or set "
        f"equal_puts = {factor} in the topology's settings"
    )
    return (doubt,)
