"""Messages in logical order are counted, unless it is certain that there is none."""

import pyarrow as pa
import pytest
from deltalake import write_deltalake
from support.estates.small_worlds import NOON

from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.validate.views import count_ordered_messages, has_no_ordered_messages

pytestmark = [pytest.mark.full, pytest.mark.slow]


@pytest.mark.parametrize(
    ("others", "last", "counted"), [(False, None, []), (None, True, [1]), (0, 2, [1])]
)
def test_one_among_many_is_found(spark, tmp_path, others, last, counted):
    put = {"qmgr": "QM1", "put_time": NOON, "object_name": "Q", "message_id": b""}
    flags = enumerate([others] * 30_000 + [last])
    rows = [put | {"put_seq": at, "logical_order": x} for at, x in flags]
    write_deltalake(tmp_path / "messages", pa.Table.from_pylist(rows))
    lake = Lake(spark, str(tmp_path))
    assert has_no_ordered_messages(lake) == (not counted)
    assert [x.messages for x in count_ordered_messages(lake).collect()] == counted
