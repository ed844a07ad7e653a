"""The alert on failed puts lasts as long as their fault does."""

import pytest

import clwl_spark as cw

pytestmark = [pytest.mark.full, pytest.mark.slow]

FAULTY = """* Queue manager name: A
DEFINE QLOCAL(GOOD)
DEFINE QLOCAL(SHUT) PUT(DISABLED)
DEFINE QLOCAL(SMALL) MAXMSGL(10)
"""


@pytest.fixture(scope="module")
def lake(spark, tmp_path_factory):
    """Three puts fail on the 1st. Later days have one good put, and SHUT is enabled on the 7th."""
    folder, rows = (
        tmp_path_factory.mktemp("alerts"),
        ["qmgr,put_seq,put_time,object_name,msg_length"],
    )
    with cw.lake(folder / "lake", spark=spark, create=True) as opened:
        for day in (1, 3, 5, 7):
            (folder / "A.mqsc").write_text(FAULTY.replace("DIS", "EN") if day == 7 else FAULTY)
            opened.ingest(folder / "A.mqsc", f"day{day}", valid_from=f"2026-09-0{day}T00:00Z")
            for name in ("SHUT", "SMALL", "TYPO") if day == 1 else ("GOOD",):
                rows.append(f"A,{len(rows)},2026-09-0{day}T23:30Z,{name},100")
        (folder / "puts.csv").write_text("\n".join(rows) + "\n")
        opened.load(folder / "puts.csv")
        opened.route(hops=2)
        yield opened


@pytest.mark.parametrize(
    ("until", "objects"),
    [
        ("2026-09-04", "SHUT SMALL TYPO"),
        ("2026-09-06", "SHUT SMALL"),
        (None, "SMALL"),
    ],
)
def test_only_a_repair_clears_a_cause(lake, until, objects):
    (gauge,) = (
        x for x in lake.metrics(until=until).figures if x["name"] == "clwl_current_failures"
    )
    found = {x["labels"]["cause_object"]: x["value"] for x in gauge["samples"]}
    assert found == dict.fromkeys(objects.split(), 1)
