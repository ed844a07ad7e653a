"""Findings about applications, from rows of DISPLAY APSTATUS."""

import pytest

from clwl_spark.snapshots.applications import find_unbalanced_applications
from clwl_spark.tables import APPLICATION_STATUS

MEMBERS = [{"cluster": "U", "qmgr": x} for x in "ABC"]


def row(status_type, subject="", **values):
    keys = {"qmgr": "A", "applname": "app", "status_type": status_type, "subject": subject}
    return dict.fromkeys(APPLICATION_STATUS.names) | keys | values


def summary(count, balanced, cluster="U", **more):
    return row("APPL", uniform_cluster=cluster, instances=count, balanced=balanced, **more)


@pytest.mark.parametrize(
    ("rows", "kinds", "part"),
    [
        ([summary(6, "YES"), row("LOCAL", "t", immreasn="INTRANS")], [], ""),
        ([summary(1, "NOTAPPLIC", None)], [], ""),
        ([summary(2, "YES"), summary(2, "YES", qmgr="B")], ["TOO_FEW"], "at least 1"),
        ([summary(7, "NO"), row("LOCAL", "t", immreasn="INTRANS")], ["UNBALANCED"], "transaction"),
        ([summary(7, "NO")], ["UNBALANCED"], "2 to 3"),
        ([summary(2, "NOTAPPLIC", movcount=0)], ["UNBALANCED"], "2 instances cannot move"),
        (
            [
                row("QMGR", x, instances=n, balstate=s)
                for x, n, s in [("A", 4, "HIGH"), ("B", 0, "LOW")]
            ],
            ["UNBALANCED"],
            "B has 0",
        ),
    ],
)
def test_findings(rows, kinds, part):
    findings = find_unbalanced_applications(rows, MEMBERS, [])
    assert [x.kind for x in findings] == kinds
    assert part in " ".join(x.detail for x in findings)
