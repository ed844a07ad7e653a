"""The comparison of two captures finds each gap, and stays quiet on healthy nights."""

import random
from datetime import timedelta
from pathlib import Path

import pytest
from support.estates.nightly import at
from support.estates.nightly_dumps import DUMP_FAULTS, HOSTS, cut, list_members, write_capture
from support.estates.readings import read_sources
from support.random_cases.seed import SEED

from clwl_spark.lakehouse.ingest.gaps import GapPolicy, GapSearch, Previous
from clwl_spark.logs import ignore_progress
from clwl_spark.snapshots.capture_files import CaptureFiles
from clwl_spark.snapshots.input_files import find_definition_sources
from clwl_spark.snapshots.reading import read_snapshot

pytestmark = pytest.mark.core


@pytest.fixture(autouse=True)
def in_empty_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def compare(folder, day=0, previous=None, *, still_putting=False, **known):
    sources = find_definition_sources([folder])
    readings = read_sources(sources, ignore_progress)
    tables = read_snapshot(readings).tables
    files = CaptureFiles.of(sources, readings, None)
    senders = set if still_putting else lambda _qmgrs: set()
    policy = GapPolicy(timedelta(hours=20), **known)
    search = GapSearch(tables, files, at(day, 7), previous or Previous(), policy, senders)
    log = {capture.qmgr: capture for capture in search.captures()}
    return Previous(f"day-{day}", search.start, tables.__getitem__, log)


def gaps(night):
    return {qmgr for qmgr, capture in night.log.items() if capture.is_gap}


def test_planted_gaps_are_found_while_members_and_queues_come_and_go():
    chance = random.Random(SEED)
    hosts = list(HOSTS)
    previous = compare(write_capture(0))
    for day in range(1, 101):
        if chance.random() < 0.2:
            hosts.append(f"HOST{day}")
        if hosts[1:] and chance.random() < 0.2:
            hosts.remove(chance.choice(hosts))
        queues = chance.sample(["ORDERS", "BILLS", "STOCK"], chance.randint(0, 3))
        folder = list_members(write_capture(day, hosts, queues))
        healthy = compare(folder, day, previous)
        assert not gaps(healthy), day

        victim = chance.choice(sorted(previous.defined & healthy.defined))
        faults = [*DUMP_FAULTS.values(), lambda file: cut(file, chance.random())]
        chance.choice(faults)(folder / f"{victim}.mqsc")
        assert gaps(compare(folder, day, previous)) == {victim}, day
        previous = healthy


def without_west(day, status):
    """Write a capture that lacks WEST's dump. SHOP's channel to it has a status, or none."""
    folder = write_capture(day, HOSTS if status else ["EAST"])
    (folder / "WEST.mqsc").unlink(missing_ok=True)
    file = folder / "SHOP.txt"
    file.write_text(file.read_text().replace("WEST)   STATUS(RUNNING", f"WEST)   STATUS({status}"))
    return folder


def fate_of_west(night):
    capture = night.log["WEST"]
    if capture.is_gap:
        return "doubted"
    return "kept" if capture.captured_at else "retired"


ACCEPT = {"accepted": ["WEST"]}
RARE = {"rarely_dumped": ["WEST"]}


@pytest.mark.parametrize(
    ("monday", "status", "tuesday", "fate"),
    [
        ({}, "RUNNING", ACCEPT, "kept"),
        ({}, "RETRYING", ACCEPT, "doubted"),
        (ACCEPT, "", ACCEPT, "kept"),
        ({}, "", ACCEPT | {"returning": ["WEST"]}, "kept"),
        ({}, "", ACCEPT | {"still_putting": True}, "kept"),
        ({}, "", ACCEPT, "doubted"),
        ({}, "", {}, "doubted"),
        ({}, "", RARE, "kept"),
        ({}, "RETRYING", ACCEPT | RARE, "kept"),
        ({}, "RUNNING", {"retired": ["WEST"]}, "retired"),
        (ACCEPT, "RETRYING", ACCEPT | {"retired": ["WEST"]}, "retired"),
        (ACCEPT, "RUNNING", {}, "doubted"),
        ({}, "", {"lapsed": ["WEST"]}, "doubted"),
        ({}, "", {"lapsed": ["WEST"], "returning": ["WEST"]}, "doubted"),
    ],
)
def test_a_host_without_a_dump_is_deleted_only_by_retire(monday, status, tuesday, fate):
    night = compare(write_capture(0), **monday)
    assert fate_of_west(compare(without_west(1, status), 1, night, **tuesday)) == fate


@pytest.mark.parametrize(
    ("command", "known", "fate"),
    [("(*)", {}, "retired"), ("(*)", ACCEPT, "retired"), ("(E*)", {}, "doubted")],
)
def test_only_a_whole_list_of_members_shows_that_a_host_has_left(command, known, fate):
    night = compare(write_capture(0))
    folder = list_members(without_west(1, ""))
    file = folder / "HUB.txt"
    file.write_text(file.read_text().replace("(*)", command))
    assert fate_of_west(compare(folder, 1, night, **known)) == fate


def test_a_member_that_hosted_nothing_leaves_without_a_doubt():
    night = compare(write_capture(0, queues=()))
    assert fate_of_west(compare(without_west(1, ""), 1, night)) == "retired"


@pytest.mark.parametrize("status", ["", "RETRYING", "RUNNING"])
def test_a_stored_retirement_stays_quiet_with_accept(status):
    night = compare(write_capture(0))
    night = compare(without_west(1, ""), 1, night, retired=["WEST"])
    assert fate_of_west(compare(without_west(2, status), 2, night, **ACCEPT)) == "retired"


@pytest.mark.parametrize("fault", ["error", "cut"])
def test_a_rare_dump_that_fails_is_a_gap(fault):
    night = compare(write_capture(0))
    folder = write_capture(1)
    DUMP_FAULTS[fault](folder / "WEST.mqsc")
    assert gaps(compare(folder, 1, night, **RARE)) == {"WEST"}


@pytest.mark.parametrize("known", [{}, ACCEPT])
def test_an_archive_without_any_status_retires_nobody(known):
    night = compare(write_capture(0))
    folder = without_west(1, "")
    (folder / "SHOP.txt").unlink()
    assert fate_of_west(compare(folder, 1, night, lapsed=["WEST"], **known)) == "doubted"


def test_dumps_that_never_have_a_footer_may_lose_queues_but_not_all_channels():
    previous = compare(write_capture(0, has_footer=False))
    folder = write_capture(1, queues=(), has_footer=False)
    assert not gaps(compare(folder, 1, previous))
    dump = folder / "EAST.mqsc"
    dump.write_text(dump.read_text().partition("DEFINE CHANNEL")[0])
    assert gaps(compare(folder, 1, previous)) == {"EAST"}


def test_a_host_is_not_retired_while_the_peer_that_named_it_is_down():
    previous = compare(write_capture(0))
    folder = write_capture(1)
    for name in ("SHOP.mqsc", "SHOP.txt"):
        DUMP_FAULTS["error"](folder / name)
    (folder / "EAST.mqsc").unlink()
    assert gaps(compare(folder, 1, previous)) == {"SHOP", "EAST"}


@pytest.mark.parametrize(
    "rest",
    [
        "* Queue manager name: EAST\nDEFINE QLOCAL(EXTRA)\n",
        "AMQ8408I: Display Queue Manager details.\n   QMNAME(EAST)   DEADQ(DEAD)\n",
    ],
    ids=["script", "display"],
)
def test_other_files_do_not_hide_a_missing_dump(rest):
    previous = compare(write_capture(0))
    folder = write_capture(1)
    (folder / "more.txt").write_text(rest)
    assert not gaps(compare(folder, 1, previous))
    (folder / "EAST.mqsc").unlink()
    assert gaps(compare(folder, 1, previous)) == {"EAST"}


def test_a_cut_dump_is_found_in_the_middle_of_one_file():
    previous = compare(write_capture(0))
    folder = write_capture(1)
    cut(folder / "HUB.mqsc", 1)
    Path("all.txt").write_text("".join(file.read_text() for file in sorted(folder.iterdir())))
    assert gaps(compare(Path("all.txt"), 1, previous)) == {"HUB"}


def test_a_failed_file_names_a_new_queue_manager_but_a_comment_does_not():
    folder = write_capture(0)
    DUMP_FAULTS["error"](folder / "NORTH.mqsc")
    (folder / "NOTES.mqsc").write_text("* Exported every night.\n")
    assert gaps(compare(folder)) == {"NORTH"}
