"""Messages that have more sets of outcomes than the table `messages` has copies of them."""

from collections import Counter
from typing import Final

import numpy as np
import pandas as pd
import pyarrow as pa
import pyarrow.compute as pc

from clwl_spark.delta.lake import Lake
from clwl_spark.pipeline.intake.new_messages import MESSAGE_KEY
from clwl_spark.pipeline.maintenance.replay import Outcomes
from clwl_spark.tables import MESSAGES
from clwl_spark.tables import columns as c

_ANSWER: Final = "answer"
_SETS: Final = "sets"


def doubled_messages(lake: Lake, outcomes: Outcomes) -> Counter[str]:
    """Count, by queue manager, the messages that were routed more often than they were put.

    A message that is no longer in the table cannot be checked and is not counted.

    Raises:
        EngineError: some keys repeat, and only Spark can read `messages`.
    """
    repeated = _repeated(outcomes)
    if not repeated.num_rows:
        return Counter()
    seqs = pc.unique(repeated[c.PUT_SEQ]).to_pylist()
    put = _comparable(lake.in_memory(MESSAGES.name, c.PUT_SEQ, seqs, names=MESSAGE_KEY))
    copies = put.group_by([*MESSAGE_KEY]).aggregate([([], "count_all")])
    both = repeated.join(copies, [*MESSAGE_KEY], join_type="inner")
    return Counter(both.filter(pc.field(_SETS) > pc.field("count_all"))[c.QMGR].to_pylist())


def _repeated(outcomes: Outcomes) -> pa.Table:
    """Return the keys that were routed more than once, with a lower bound of how often.

    A publication has several outcomes, all different. A second set either repeats one of them or,
    because a later batch routed it, differs in `out_of_order`.
    """
    senders = pd.factorize(outcomes.answers[c.QMGR].to_numpy())[0][outcomes.answer]
    puts = pd.DataFrame({c.QMGR: senders, c.PUT_SEQ: outcomes.order[c.PUT_SEQ].to_numpy()})
    at = np.flatnonzero(puts.duplicated(keep=False))
    answer = pa.array(outcomes.answer[at])
    rows = outcomes.order.take(pa.array(at)).append_column(_ANSWER, answer)
    rows = _comparable(rows.append_column(c.QMGR, outcomes.answers[c.QMGR].take(answer)))
    by_order = [*MESSAGE_KEY, c.OUT_OF_ORDER]
    alike = rows.group_by([*by_order, _ANSWER]).aggregate([([], "count_all")])
    most = alike.group_by(by_order).aggregate([("count_all", "max")])
    sets = most.group_by([*MESSAGE_KEY]).aggregate([("count_all_max", "sum")])
    return sets.rename_columns({"count_all_max_sum": _SETS}).filter(pc.field(_SETS) > 1)


def _comparable(rows: pa.Table) -> pa.Table:
    """Replace null message ids, which would match nothing in a join."""
    at = rows.schema.get_field_index(c.MESSAGE_ID)
    return rows.set_column(at, c.MESSAGE_ID, pc.fill_null(rows[c.MESSAGE_ID], b""))
