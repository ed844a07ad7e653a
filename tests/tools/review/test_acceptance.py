"""An accepted name accepts the intended change, and no fault next to it."""

from pathlib import Path

import pytest

import clwl_spark as cw
from clwl_spark.routing.paths.acceptance import read_accept_patterns
from clwl_spark.routing.paths.model import Put
from clwl_spark.tools.review.acceptance import Acceptance


def member(qmgr, repository, *lines):
    return "\n".join(
        [
            f"DEFINE CHANNEL(F.{qmgr}) CHLTYPE(CLUSRCVR) CONNAME({qmgr}) CLUSTER(F)",
            f"DEFINE CHANNEL(F.{repository}) CHLTYPE(CLUSSDR) CONNAME({repository}) CLUSTER(F)",
            *lines,
        ]
    )


def subscriber(qmgr):
    return f"DEFINE QLOCAL(NEWS)\nDEFINE SUB({qmgr}.NEWS) TOPICSTR('news') DEST(NEWS)"


FILES = {
    "BARN": member(
        "BARN",
        "SILO",
        "ALTER QMGR REPOS(F)",
        "DEFINE TOPIC(NEWS) TOPICSTR('news') CLUSTER(F)",
        "DEFINE QLOCAL(V1)\nDEFINE QLOCAL(V2)\nDEFINE QLOCAL(OTHER) CLUSTER(F)",
        "DEFINE QALIAS(IN) TARGET(V1)",
    ),
    "SILO": member(
        "SILO",
        "BARN",
        "ALTER QMGR REPOS(F)",
        "DEFINE QREMOTE(OUT) RNAME(V1) RQMNAME(BARN)",
        subscriber("SILO"),
    ),
    "SHED": member("SHED", "BARN", subscriber("SHED")),
}


def write(folder, **scripts):
    folder.mkdir()
    for qmgr, text in scripts.items():
        Path(folder, f"{qmgr}.mqsc").write_text(text)
    return folder


def test_comments_in_the_file_are_not_patterns(tmp_path):
    comments = ["*", "*****", "* Retired *", "*OLD", "*-- 2026 --*", "*.*", "*@*", "/***/", "# OLD"]
    names = ["OLD", "A", "OLD.*", "*@QM9", "*.V1", "IN=V2", "farm/big news"]
    (file := tmp_path / "accept").write_text("\n".join([*comments, *names, "Q # why"]))
    assert read_accept_patterns(file) == [*names, "Q"]


@pytest.mark.parametrize(
    ("pattern", "moved_to", "expected"),
    [
        ("IN", "V2", True),
        ("IN=V2", "V2", True),
        ("I*@QM=V*", "V2", True),
        ("IN=V2", "V3", False),
        ("IN=*", "", False),
        ("IN@QM2=V2", "V2", False),
        ("??", "", False),
        ("[A-Z]*", "", False),
    ],
)
def test_patterns(pattern, moved_to, expected):
    assert Acceptance([pattern]).covers(Put("QM", "IN"), moved_to=moved_to) == expected


@pytest.mark.full
@pytest.mark.slow
@pytest.mark.usefixtures("spark")
@pytest.mark.parametrize(
    ("qmgr", "script", "too_little", "names"),
    [
        ("BARN", "ALTER QALIAS(IN) TARGET(V2)", "IN=OTHER", "IN=V2"),
        ("BARN", "ALTER QALIAS(IN) TARGET(2V)", "*", ""),
    ],
)
def test_only_its_keys_or_names_accept_a_change(tmp_path, qmgr, script, too_little, names):
    before, change = write(tmp_path / "mq", **FILES), write(tmp_path / "s", **{qmgr: script})
    findings = cw.review(before, script=change, accept=too_little).findings
    failing = [x for x in findings if x["verdict"] == "harm" and x["flows"]]
    assert failing
    keys = [too_little, *(y for x in findings for y in x["accept"])]
    assert cw.review(before, script=change, accept=names.split() or keys)


@pytest.mark.full
@pytest.mark.slow
@pytest.mark.usefixtures("spark")
def test_retiring_a_subscriber_does_not_accept_the_loss_of_another(tmp_path):
    before, accept = write(tmp_path / "mq", **FILES), ["SHED", "*@SHED"]
    good = write(tmp_path / "good", BARN=FILES["BARN"], SILO=FILES["SILO"])
    silo = FILES["SILO"].rpartition("\n")[0]
    assert not cw.review(before, good)
    assert cw.review(before, good, accept=accept)
    assert not cw.review(
        before, write(tmp_path / "bad", BARN=FILES["BARN"], SILO=silo), accept=accept
    )
