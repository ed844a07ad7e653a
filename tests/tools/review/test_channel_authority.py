"""A channel's user needs authority for a new destination, which a group can give it."""

import pytest
from support.estates.small_estates import member, script, write

import clwl_spark as cw

pytestmark = [pytest.mark.full, pytest.mark.slow]


@pytest.fixture(scope="module")
def lake(spark, tmp_path_factory):
    group = "GROUP('channels')"
    folder = tmp_path_factory.mktemp("authority")
    host = member(
        "HOST",
        "ALTER CHANNEL(K.HOST) CHLTYPE(CLUSRCVR) MCAUSER('mca')",
        "DEFINE QLOCAL(APP.IN) CLUSTER(K)",
        "DEFINE QLOCAL(PRIVATE)",
        f"SET AUTHREC OBJTYPE(QMGR) {group} AUTHADD(CONNECT,INQ,SETALL)",
        *(
            f"SET AUTHREC PROFILE('{x}') OBJTYPE(QUEUE) {group} AUTHADD(PUT,SETALL)"
            for x in ("APP.**", "DLQ", "SYSTEM.CLUSTER.COMMAND.QUEUE")
        ),
    )
    with cw.lake(folder / "lake", spark=spark) as opened:
        opened.ingest(write(folder / "in", host, member("SHOP", "ALTER QMGR REPOS(K)")), "S")
        yield opened


@pytest.mark.parametrize(
    ("qmgr", "command", "verdict"),
    [
        ("HOST", "DEFINE QLOCAL(STOCK) CLUSTER(K)", "unknown"),
        ("HOST", "DEFINE QLOCAL(APP.STOCK) CLUSTER(K)", "ok"),
    ],
)
def test_a_new_destination_needs_a_grant(lake, tmp_path, qmgr, command, verdict):
    found = lake.review(script=write(tmp_path / "change", script(qmgr, command)))
    assert found.verdict == verdict, str(found)
    assert ("2035" in str(found)) == (verdict == "unknown")
