"""Readings of a counter count each message once, in whatever order their files are loaded."""

import pytest

from clwl_spark.cli import main

pytestmark = pytest.mark.full

SHOWN = {8: 100, 9: 130, 10: 145, 11: 146}


@pytest.fixture
def load(lake, tmp_path):
    """Loads the scrapes of some hours, a file each."""

    def run(hours, *more):
        files = [tmp_path / f"at-{x}.txt" for x in hours]
        for hour, file in zip(hours, files, strict=True):
            file.write_text(
                f"# 2026-09-14T{hour:02}:00:00Z\n"
                "# TYPE ibmmq_queue_mqput_mqput1_count counter\n"
                f'ibmmq_queue_mqput_mqput1_count{{qmgr="QM1",queue="ORDERS"}} {SHOWN[hour]}\n'
            )
        assert main(["load", *map(str, files), "--lake", lake.root, "--quiet", *more]) == 0

    return run


def counts(lake):
    rows = lake.in_memory("observed_counts").to_pylist()
    return sorted((x["from_time"].hour, x["to_time"].hour, x["messages"]) for x in rows)


def puts(lake):
    return lake.in_memory("messages").num_rows


def test_a_reading_between_two_others_splits_their_count(lake, load):
    load([8, 11])
    assert counts(lake) == [(8, 11, 46)]
    load([10])
    load([9])
    assert counts(lake) == [(8, 9, 30), (9, 10, 15), (10, 11, 1)]


def test_a_count_that_is_split_before_synthesis_gives_puts_only_for_its_parts(lake, load):
    load([8, 10])
    load([9], "--synthesize")
    assert puts(lake) == 45


def test_splitting_a_synthesized_count_adds_no_puts(lake, load):
    load([8, 11], "--synthesize")
    load([10])
    load([9], "--synthesize")
    load([], "--synthesize")
    assert puts(lake) == 46
