"""A topic whose cluster name is misspelled is reported by `trace`, `diagnose` and `lint`."""

import pytest

import clwl_spark as cw

pytestmark = pytest.mark.full

MEMBER = """\
* Queue manager name: {qmgr}
ALTER QMGR REPOS(NEWS)
DEFINE CHANNEL(NEWS.{qmgr}) CHLTYPE(CLUSRCVR) CLUSTER(NEWS) CONNAME('{qmgr}(1414)')
DEFINE CHANNEL(NEWS.{other}) CHLTYPE(CLUSSDR) CLUSTER(NEWS) CONNAME('{other}(1414)')
"""
TOPICS = """\
DEFINE TOPIC(SPORT) TOPICSTR('sport') CLUSTER(NWES)
DEFINE TOPIC(WEATHER) TOPICSTR('weather') CLUSTER(NEWS)
DEFINE QLOCAL(INBOX)
DEFINE SUB(ALL) TOPICSTR('#') DEST(INBOX)
"""


def test_a_misspelled_cluster_is_named_by_each_command(spark, tmp_path):
    files = tmp_path / "dumps"
    files.mkdir()
    (files / "PUB.mqsc").write_text(MEMBER.format(qmgr="PUB", other="HUB"))
    (files / "HUB.mqsc").write_text(MEMBER.format(qmgr="HUB", other="PUB") + TOPICS)
    with cw.lake(tmp_path / "lake", create=True, spark=spark) as lake:
        lake.ingest(files, "now")
        traced = lake.trace("PUB", "sport/golf", object_type="TOPIC")
        assert traced.verdict == "unknown"
        assert "NWES" in str(traced)
        assert "NWES" not in str(lake.trace("PUB", "weather", object_type="TOPIC"))
        assert "NWES" in str(lake.diagnose())
        findings = lake.lint().findings.set_index("gate")["rows"]
    assert [row["topic"] for row in findings["topic-outside-its-cluster"]] == ["SPORT"]
    assert [row["topic"] for row in findings["one-topic-host"]] == ["WEATHER"]
