"""Numbers agree with their nouns."""

import pytest

import clwl_spark as cw
from clwl_spark.mq.text.plurals import counted, with_singulars


@pytest.mark.parametrize(
    ("number", "text"), [(0, "0 puts"), (1, "1 put"), (1.2, "1 put"), (2_000, "2,000 puts")]
)
def test_a_noun_agrees_with_the_number_as_it_is_written(number, text):
    assert counted(number, "put") == text


def test_a_verb_can_agree_too():
    assert [counted(n, "put was", "puts were") for n in (1, 2)] == ["1 put was", "2 puts were"]


def test_only_a_count_of_one_becomes_singular():
    assert with_singulars("1 messages have 1 routes") == "1 message has 1 route"
    others = "11 routes, 2,001 messages, 0.1 messages, QM1 hosts Q, QM.1 hosts Q, 1 is less"
    assert with_singulars(others) == others


@pytest.mark.core
@pytest.mark.usefixtures("spark")
def test_a_gate_counts_one_instance_in_the_singular(tmp_path):
    (tmp_path / "QM1.mqsc").write_text(
        "DEFINE CHANNEL(TO.QM1) CHLTYPE(CLUSRCVR) CLUSTER(K)\n"
        "DEFINE QLOCAL(Q) CLUSTER(K) PUT(DISABLED)\n"
    )
    findings = cw.files(tmp_path, observer="QM1").lint().findings.set_index("gate")
    assert findings["rows"]["all-put-disabled"][0]["detail"].startswith("1 instance,")
