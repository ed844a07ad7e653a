"""A JMS URI is accepted wherever a queue's name is."""

import pytest

from clwl_spark.errors import UsageError
from clwl_spark.mq import jms
from clwl_spark.routing.paths.put_volume import PutVolume
from clwl_spark.tools.advise.command import AdviseOptions
from clwl_spark.tools.ask.command import AskOptions
from clwl_spark.tools.assertions.parse import FactError, parse_statement
from clwl_spark.tools.conform.command import ConformOptions
from clwl_spark.tools.explain.command import ExplainOptions
from clwl_spark.tools.incident.command import IncidentOptions
from clwl_spark.tools.trace.command import TraceOptions


@pytest.mark.parametrize("put", [ExplainOptions, TraceOptions, PutVolume])
def test_a_uri_is_the_same_put_as_its_parts(put):
    assert put("A", "queue:///Q") == put("A", "Q")
    assert put("A", "queue://B/Q/1?persistence=2") == put("A", "Q/1", "B")
    assert put("A", "topic://a/b") == put("A", "a/b", "", "TOPIC")
    for wrong in (["queue://Q"], ["queue:///"], ["queue://B/Q", "C"], ["queue:///Q", "", "TOPIC"]):
        with pytest.raises(UsageError):
            put("A", *wrong)


def test_filters_and_advice_take_the_name():
    uri = "queue:///Q?priority=4"
    options = IncidentOptions(uri, "1d"), ConformOptions(uri), AdviseOptions(uri, "A", {"B": 1})
    assert {x.object_name for x in options} == {"Q"}
    assert len({AskOptions("shares-per-hour", object_name=x).question() for x in (uri, "Q")}) == 1
    with pytest.raises(UsageError):
        jms.queue_name("queue://B/Q")


def test_an_option_of_a_uri_is_not_a_count():
    assert jms.without_options("queue:///Q?persistence=2") == "queue:///Q"
    assert jms.without_options("queue:///Q?persistence=2&priority=4=3") == "queue:///Q=3"


def test_an_assertion_takes_a_quoted_uri():
    assert parse_statement("reachable('queue://B/Q' from A)") == parse_statement(
        "reachable(Q at B from A)"
    )
    with pytest.raises(FactError):
        parse_statement("reachable('queue://B/Q' at C from A)")
