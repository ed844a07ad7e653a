"""One scan counts a batch's puts, and must miss no value that needs normalization."""

import pytest
from api.test_plan_ahead import messages_of
from api.test_transformation import write_scripts

import clwl_spark as cw
from clwl_spark.routing.intake import survey

pytestmark = [pytest.mark.full, pytest.mark.slow]

COLUMNS = "qmgr string, object_name string, bind string"
CLEAN = [("APP", "WORK", None), ("APP", "FAR", "ON_OPEN"), (None, "WORK", None)]
UNCLEAN = [("APP ", "WORK", None), ("APP", "queue:///WORK", None), ("APP", "WORK", "sometimes")]


@pytest.fixture(scope="module")
def topology(spark, tmp_path_factory):
    return cw.topology(write_scripts(tmp_path_factory.mktemp("survey") / "in"), spark=spark)


def test_the_results_do_not_depend_on_how_many_puts_are_collected(spark, topology, monkeypatch):
    monkeypatch.setattr(survey, "ROWS_AT_ONCE", 2)
    found = (
        cw.route(messages_of(spark, CLEAN + UNCLEAN, COLUMNS), topology, hops=0)
        .orderBy("put_seq")
        .collect()
    )
    expected = [0, 0, "NO_QMGR", 0, 0, "UNKNOWN_BIND"]
    assert [x.error or x.reason for x in found] == expected
