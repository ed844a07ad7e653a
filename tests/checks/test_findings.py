"""How findings are merged into causes."""

from clwl_spark.routing.paths.findings import AffectedFlow, Finding, Impact, merge_and_rank


def finding(kind, name, impact, sender, messages):
    flows = (AffectedFlow(sender, name, "", "QUEUE", 1.0, messages),)
    return Finding(kind, "QM1", name, "", "", impact, flows=flows, subjects=(("queue", name),))


def test_diverted_messages_do_not_count_among_those_that_do_not_arrive():
    refused = finding("put-disabled", "A", Impact.HARM, "QM1", 10)
    diverted = finding("put-disabled", "A", Impact.DIVERTED, "QM2", 100)
    causes = merge_and_rank([refused, diverted, finding("queue-full", "B", Impact.HARM, "QM1", 30)])
    assert [(x.object, x.messages) for x in causes] == [("B", 30), ("A", 10)]
    assert causes[1].senders == ["QM1", "QM2"]
    assert "100" in causes[1].summary
