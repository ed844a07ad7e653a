"""Attributes that clwl does not interpret are kept, without secrets."""

import json

import pytest
from mq.read.mqsc_texts import queue

from clwl_spark.mq.read.texts import parse_file
from clwl_spark.snapshots.reading import read_snapshot

FIRST = "DEFINE QLOCAL(A) DESCR('it''s') NOSHARE BOTHRESH(3) CLWLPRTY(1)\n"
KEPT = {"DESCR": "'it''s'", "SHARE": False, "BOTHRESH": "3"}


def read(*texts, base=None):
    content = read_snapshot(
        [parse_file(x, f"f{at}", "QM1") for at, x in enumerate(texts)], base=base
    )
    assert content.rejects == []
    return content.tables


def kept(tables):
    return {x["object"]: json.loads(x["attributes"]) for x in tables["definitions"].to_pylist()}


@pytest.mark.parametrize(
    ("change", "expected"),
    [
        ("ALTER QLOCAL(A) SHARE", {"A": KEPT | {"SHARE": True}}),
        ("DEFINE QLOCAL(A) DEFPRTY(1) REPLACE", {"A": {"DEFPRTY": "1"}}),
        ("DEFINE QLOCAL(B) LIKE(A) BOTHRESH(4)", {"A": KEPT, "B": KEPT | {"BOTHRESH": "4"}}),
        ("DELETE QLOCAL(A)", {}),
        (
            queue("QUEUE(A)", "TYPE(QLOCAL)", "INITQ(iq)", "CURDEPTH(1)"),
            {"A": KEPT | {"INITQ": "'iq'"}},
        ),
    ],
)
def test_commands_apply_in_one_file_in_two_and_on_a_base(change, expected):
    for tables in (read(FIRST + change), read(FIRST, change), read(change, base=read(FIRST))):
        assert kept(tables) == expected
        assert all(tables["definitions"]["whole"].to_pylist())


def test_an_object_that_is_known_in_part_stays_so():
    base = read(queue("QUEUE(A)", "TYPE(QLOCAL)", "CLUSTER(K)"))
    for tables in (base, {x: y for x, y in base.items() if x != "definitions"}):
        later = read("ALTER QLOCAL(A) DESCR(X)\nDEFINE QLOCAL(B) LIKE(A)", base=tables)
        assert later["definitions"]["whole"].to_pylist() == [False, False]


@pytest.mark.parametrize(
    "text",
    [
        "DEFINE CHANNEL(C) CHLTYPE(SDR) password('hush') SCYDATA(' ')",
        "AMQ8414I: x\n   CHANNEL(C) CHLTYPE(SDR) PASSWORD(hush) SCYDATA( )",
    ],
)
def test_a_secret_is_marked_and_not_stored(text):
    tables = read(text)
    assert kept(tables) == {"C": {"PASSWORD": None, "SCYDATA": "' '"}}
    assert "hush" not in str([x.to_pylist() for x in tables.values()])


@pytest.mark.parametrize("verb", ["ALTER NAMELIST(N)", "DEFINE NAMELIST(N) REPLACE"])
def test_changing_a_namelist_of_the_base_moves_its_objects(verb):
    base = read("DEFINE NAMELIST(N) NAMES(K)\nDEFINE QLOCAL(A) CLUSNL(N) CLWLPRTY(2)")
    rows = read(f"{verb} NAMES(I,J)", base=base)["queues"].to_pylist()
    assert [(x["cluster"], x["clwlprty"]) for x in rows] == [("I", 2), ("J", 2)]
