"""`restate` routes with the settings of the earlier runs, or asks for them."""

from datetime import timedelta

import pytest
from support.kills.pipeline_lakes import Pipeline, day

from clwl_spark.errors import LakeStateError
from clwl_spark.settings import format_duration, parse_duration

pytestmark = [pytest.mark.full, pytest.mark.slow]


@pytest.fixture
def pipeline(spark, tmp_path):
    pipeline = Pipeline(spark, tmp_path)
    pipeline.ingest(0)
    pipeline.load(0, 2)
    return pipeline


@pytest.mark.quick
@pytest.mark.parametrize("text", ["1ms", "90m", "24h", "30d", "1d1h1m1s1ms"])
def test_a_duration_is_stored_exactly(text):
    assert (
        parse_duration(format_duration(parse_duration(text))) == parse_duration(text) > timedelta()
    )


def test_restate_never_drops_an_exit_or_loads_one_that_a_table_names(pipeline):
    pipeline.api.route(hops=0, message_exit="support.message_exits:leave")
    before = pipeline.results()
    with pytest.raises(LakeStateError, match="message_exit"):
        pipeline.api.restate(since=day(0))
    assert pipeline.results() == before
    pipeline.api.restate(since=day(0), message_exit="")
    assert pipeline.results() == pipeline.fresh()
