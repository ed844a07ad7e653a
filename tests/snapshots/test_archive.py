"""How the files of an archive are divided into captures, and which of them make one snapshot."""

import gzip
import zipfile
from datetime import UTC, timedelta
from zoneinfo import ZoneInfo

import pytest
from support.estates.nightly import at
from support.estates.nightly_dumps import dump_text

from clwl_spark.errors import IngestError
from clwl_spark.mq.read.records import DISPUTED_STATUS
from clwl_spark.snapshots.archive.documents import describe_text
from clwl_spark.snapshots.archive.grouping import as_entries, group_captures
from clwl_spark.snapshots.from_files import Files, parse_files
from clwl_spark.snapshots.input_files import find_sources

STATUS = "Starting MQSC for queue manager {}.\n 1 : DISPLAY CHSTATUS(*)\n"


def authorities(qmgr, time):
    header = dump_text(qmgr, time).partition("ALTER")[0].replace("-a", "-x authrec")
    return header + "SET AUTHREC OBJTYPE(QMGR) GROUP('mqm') AUTHADD(CONNECT)\n"


def without_comments(text):
    return "".join(line for line in text.splitlines(keepends=True) if not line.startswith("*"))


def captures(files, zone=None):
    documents = [each for name, text in files.items() for each in describe_text(name, name, text)]
    return group_captures(as_entries(documents, zone), timedelta(hours=20))


def names(entries):
    return {entry.document.name for entry in entries}


LAYOUTS = [
    "date={time:%F}/{qmgr}.{suffix}",
    "{time:%Y/%m/%d}/{qmgr}/backup.{suffix}",
    "{time:%A}/{qmgr}.{suffix}",
    "{suffix}/{time:%A}/{qmgr}",
    "{qmgr}/{time:%Y%m%d_%H%M}.{suffix}",
    "{qmgr}/{time:%F}/backup.{suffix}",
    "{qmgr}_{time:%Y%m%d}.{suffix}",
    "{qmgr}_{time:%d%m%y}.{suffix}",
    "{qmgr}.{suffix}.{day}",
]


@pytest.mark.parametrize("layout", LAYOUTS)
@pytest.mark.parametrize("hours", [(6, 6, 6), (5, 6.5, 8), (23.9, 24.1, 24.2), (1, 12, 6)], ids=str)
def test_each_night_is_a_capture_with_its_status_and_authorities(layout, hours):
    nights = [{}, {}, {}]
    for day, night in enumerate(nights):
        for qmgr, hour in zip(("HUB", "EAST", "WEST"), hours, strict=True):
            if (day, qmgr) in ((0, "HUB"), (1, "WEST")):
                continue
            time = at(day, hour)
            texts = {
                "mqsc": dump_text(qmgr, time),
                "auth": authorities(qmgr, time + timedelta(seconds=3)),
                "txt": STATUS.format(qmgr),
            }
            for suffix, text in texts.items():
                night[layout.format(time=time, qmgr=qmgr, suffix=suffix, day=day)] = text
    found = captures(nights[0] | nights[1] | nights[2])
    assert [names(each.own) for each in found] == [set(each) for each in nights]


@pytest.mark.parametrize(
    ("schedule", "expected"),
    [
        ("A0 B0 A12 B12 A24 A36 B36", "AB AB Ab AB"),
        ("A0 B0 A12 A24 B24", "AB Ab AB"),
        ("A0 B0 A24 B24 B29", "AB AB aB"),
        ("A0 B0 B24 A48 A72 B72", "AB aB Ab AB"),
        ("A0 B0 A168 B168 A192 A312 A336", "AB AB Ab Ab Ab"),
        ("A0 B1272 B1296", "AB aB"),
        ("A0 B1272", ""),
    ],
    ids=["twice a day", "slower", "taken again", "take turns", "weekly", "old", "no history"],
)
def test_a_dump_is_carried_until_its_queue_manager_has_another(schedule, expected):
    """A dump is a queue manager and an hour. In a capture, a carried one is in lower case."""
    files = {dump: dump_text(dump[0], at(0, int(dump[1:]))) for dump in schedule.split()}
    found = []
    for capture in captures(files):
        letters = [name[0] for name in names(capture.dumps)]
        letters += [name[0].lower() for name in names(capture.carried)]
        found.append("".join(sorted(letters, key=str.upper)))
    assert " ".join(found) == expected


@pytest.mark.parametrize(
    ("first", "count"),
    [
        (dump_text("HUB", at(0, 12), ["BROKEN"]), 2),
        (dump_text("HUB", at(0, 12)) + "* CURDEPTH(7)\n", 1),
        (dump_text("HUB", at(0, 12), ["CUT"], has_footer=False), 1),
    ],
    ids=["changed", "repeated", "cut short"],
)
def test_a_second_dump_starts_a_capture_unless_it_repeats_or_repairs_the_first(first, count):
    found = captures({"first": first, "second": dump_text("HUB", at(0, 12.1))})
    assert [names(each.used) for each in found] == [{"first"}, {"second"}][-count:]


def test_a_filtered_dump_ends_when_another_command_writes_its_file():
    files = {
        f"{at(day, 6):%F}/queues": dump_text("HUB", at(day, 6)).replace(" -a", options)
        for day, options in enumerate([" -t queue"] * 2 + [" -t queue -a"])
    }
    assert [each.carried for each in captures(files)] == [[], [], []]


@pytest.mark.parametrize("days", [(0,), (0, 1)])
def test_each_dated_status_that_differs_starts_a_capture(days):
    files = {f"HUB_{at(day, 6):%F}.mqsc": dump_text("HUB", at(day, 6)) for day in days}
    states = {6: "RUNNING", 9: "RUNNING", 12: "RETRYING", 15: "RETRYING", 21: "RUNNING"}
    for hour, state in states.items():
        text = f"{STATUS.format('HUB')} CHANNEL(K.EAST) STATUS({state}) MSGS({hour})\n"
        files[f"status_{at(0, hour):%F_%H%M}.txt"] = text
    files[f"status_{at(1, 6):%F_%H%M}.txt"] = text
    found = [each for each in captures(files) if each.time < at(1, 0).replace(tzinfo=None)]
    assert [each.time.hour for each in found] == [6, 12, 21]
    for each in found:
        expected = {f"HUB_{at(0, 6):%F}.mqsc", f"status_{each.time:%F_%H%M}.txt"}
        assert names([*each.used, *each.carried]) == expected


@pytest.mark.parametrize("shown", ["CURDEPTH({})", "IPPROCS({})", "XQMSGSA({})", '"curdepth": {},'])
def test_a_round_of_statuses_with_other_depths_is_one_capture(shown):
    files = {"HUB.mqsc": dump_text("HUB", at(0, 6))}
    for hour, depth in ((6, 0), (7, 0), (8, 5000)):
        for minute, qmgr in enumerate(("HUB", "EAST")):
            heading = f"* {at(0, hour + minute / 60):%FT%TZ}\n"
            files[f"{qmgr}{hour}"] = heading + STATUS.format(qmgr) + shown.format(depth)
    found = [names(each.companions) for each in captures(files) if each.time.hour == 8]
    assert found == [{"HUB8", "EAST8"}]
    assert len(captures(files)) == 2


@pytest.mark.parametrize("zone", [ZoneInfo("America/New_York"), ZoneInfo("Asia/Tokyo")], ids=str)
@pytest.mark.parametrize("is_in_text", [True, False])
def test_statuses_in_utc_are_ordered_with_dumps_in_local_time(zone, is_in_text):
    files = {f"HUB{day}.mqsc": dump_text("HUB", at(day, 6)) for day in (0, 1)}
    for hour, state in ((5, "RETRYING"), (6, "RUNNING"), (7, "RETRYING")):
        time = at(1, hour).replace(tzinfo=zone).astimezone(UTC)
        text = f"{STATUS.format('HUB')} STATUS({state})\n"
        if is_in_text:
            files[f"status{hour}"] = f"* {time:%FT%TZ}\n{text}"
        else:
            files[f"status_{time:%Y%m%dT%H%MZ}"] = text
    found = [(each.time.hour, len(each.dumps)) for each in captures(files, zone)]
    assert found == [(6, 1), (5, 0), (6, 1), (7, 0)]


def test_a_later_status_replaces_the_one_that_was_saved_with_the_dumps():
    status = STATUS.format("HUB") + " STATUS({})\n"
    files = {"night/HUB.mqsc": dump_text("HUB", at(0, 6)), "night/HUB": status.format("RUNNING")}
    for hour, state in ((6, "RUNNING"), (9, "RETRYING")):
        files[f"hourly/{hour}"] = f"* {at(0, hour):%FT%TZ}\n" + status.format(state)
    last = captures(files)[-1]
    assert names([*last.used, *last.carried, *last.undated]) == {"night/HUB.mqsc", "hourly/9"}


def test_a_time_in_its_text_orders_a_status_among_those_of_the_same_command():
    files = {"HUB.mqsc": dump_text("HUB", at(0, 6))}
    for name, hour, state in (("morning", 6, "RUNNING"), ("evening", 18, "RETRYING")):
        files[name] = f"* {at(0, hour):%FT%TZ}\n{STATUS.format('HUB')} STATUS({state})\n"
    files["depths"] = files["morning"].replace("CHSTATUS", "QSTATUS")
    found = [names([*each.used, *each.carried]) for each in captures(files)]
    assert found == [{"HUB.mqsc", "depths", name} for name in ("morning", "evening")]


@pytest.mark.parametrize(
    ("chltype", "other", "is_disputed"),
    [("CLUSSDR", "RETRYING", True), ("CLUSRCVR", "STOPPED", True), ("CLUSSDR", "BINDING", False)],
)
def test_statuses_are_disputed_if_only_one_is_usable(tmp_path, chltype, other, is_disputed):
    for state in ("RUNNING", other):
        (tmp_path / state).write_text(
            f"{STATUS.format('HUB')}AMQ8417I: Display Channel Status details.\n"
            f"   CHANNEL(K.EAST)   CHLTYPE({chltype})\n   RQMNAME(EAST)   STATUS({state})\n"
        )
    rejects = parse_files(Files([tmp_path]), "both").rejects
    assert any(reject.text == DISPUTED_STATUS for reject in rejects) == is_disputed


LIST_OF_QUEUES = "Starting MQSC for queue manager {}.\n 1 : DISPLAY QLOCAL(*) ALL\n"


@pytest.mark.parametrize("layout", ["out/{time}/{name}.txt", "out/{name}-{time}.txt"])
@pytest.mark.parametrize("nights", [1, 2])
def test_one_night_of_display_output_keeps_the_times_in_its_paths_like_many(layout, nights):
    files = {
        layout.format(time=f"2026-07-{14 + night}T0600Z", name=qmgr): LIST_OF_QUEUES.format(qmgr)
        for night in range(nights)
        for qmgr in ("HUB", "EAST")
    }
    first = captures(files, ZoneInfo("Europe/Paris"))[0]
    assert (str(first.time), len(first.dumps)) == ("2026-07-14 08:00:00", 2)


def test_each_status_of_a_single_night_of_display_output_keeps_its_time():
    files = {"out/2026-07-14T0000Z/queues.txt": LIST_OF_QUEUES.format("HUB")}
    for hour, status in (("00", "RUNNING"), ("06", "RETRYING")):
        shown = f"CHANNEL(TO.EAST) STATUS({status})\n"
        files[f"out/2026-07-14T{hour}00Z/status.txt"] = STATUS.format("HUB") + shown
    assert [capture.time.hour for capture in captures(files)] == [0, 6]


def test_a_folders_date_does_not_merge_two_nights_below_it():
    names = [f"saved-2026-07-20/{day}/HUB.txt" for day in ("mon", "tue")]
    assert captures(dict.fromkeys(names, LIST_OF_QUEUES.format("HUB"))) == []


def test_empty_files_of_standard_error_are_not_input(tmp_path):
    (tmp_path / "HUB.mqsc").write_text(dump_text("HUB", at(0, 6)))
    (tmp_path / "HUB.err").touch()
    (tmp_path / "EAST.err").write_text("AMQ8146E: IBM MQ queue manager not available.\n")
    assert [file.name for file in find_sources([tmp_path]).files] == ["EAST.err", "HUB.mqsc"]


def test_a_dated_folder_keeps_distant_zones_together():
    files = {
        f"{at(day, 0):%F}/{qmgr}": dump_text(qmgr, at(day, hour))
        for day in range(3)
        for qmgr, hour in (("BOSTON", 1), ("SYDNEY", 17))
    }
    assert [each.time.hour for each in captures(files)] == [17, 17, 17]


def test_an_undated_script_counts_for_every_capture_and_a_status_for_the_last():
    files = {f"HUB_{at(day, 6):%F}": dump_text("HUB", at(day, 6)) for day in (0, 1)}
    files |= {"extra.mqsc": "DEFINE QLOCAL(MORE)", "HUB.txt": STATUS.format("HUB")}
    undated = [names(each.undated) for each in captures(files)]
    assert undated == [{"extra.mqsc"}, {"extra.mqsc", "HUB.txt"}]


def test_a_night_on_which_every_dump_failed_is_a_capture():
    files = {f"{at(day, 6):%F}/HUB.mqsc": dump_text("HUB", at(day, 6)) for day in range(3)}
    files[f"{at(1, 6):%F}/HUB.mqsc"] = ""
    found = [(len(each.dumps), len(each.carried)) for each in captures(files)]
    assert found == [(1, 0), (0, 0), (1, 0)]


OLD = dump_text("HUB", at(0, 6), ["GONE", "KEPT"])
NEW = dump_text("HUB", at(1, 6), ["KEPT"])
OTHER = dump_text("EAST", at(0, 6), ["OTHER"])
SCRIPT = "* Queue manager name: HUB\nDEFINE QLOCAL(OTHER)\n"


@pytest.mark.parametrize(
    "files",
    [
        {"b/HUB": OLD, "b/EAST": OTHER, "a/HUB": NEW, "latest/HUB": NEW},
        {"b/HUB": OLD, "a/HUB": NEW, "c/HUB": authorities("HUB", at(2, 6)), "more": SCRIPT},
        {"appended": OLD + OTHER + NEW},
        {"HUB.1": NEW.replace("05   at 06.00", "04   at 06.05"), "HUB.2": OLD, "EAST": OTHER},
        {"1": OLD, "2": NEW, "3": dump_text("HUB", at(2, 6), has_footer=False), "EAST": OTHER},
        {"20260504/HUB": without_comments(OLD), "20260505/HUB": without_comments(NEW), "x": SCRIPT},
        {
            "2026/05/04/HUB": without_comments(OLD),
            "2026/05/05/HUB": without_comments(NEW + "DEFINE QLOCAL(OTHER)\n"),
        },
        {"1": NEW, "EAST": OTHER}
        | {str(day): dump_text("HUB", at(day, 6), has_footer=False) for day in (2, 3)},
        {"2026-05-04.mqsc": SCRIPT, "2026-05-05.mqsc": SCRIPT.replace("OTHER", "KEPT")},
        {"all": NEW, "queues": dump_text("HUB", at(3, 6), ["OTHER"]).replace("-a", "-t queue")},
    ],
    ids=[
        "folders",
        "authorities",
        "one file",
        "minutes",
        "cut",
        "no header",
        "one month",
        "cut twice",
        "scripts",
        "split",
    ],
)
@pytest.mark.parametrize("is_zipped", [False, True])
def test_one_snapshot_has_each_newest_whole_dump(tmp_path, files, is_zipped):
    for name, text in files.items():
        if is_zipped:
            with zipfile.ZipFile(tmp_path / "all.zip", "a") as archive:
                archive.writestr(name, text)
        else:
            (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
            (tmp_path / name).write_text(text)
    parsed = parse_files(Files([tmp_path], observer="HUB"), "newest")
    assert sorted(parsed.tables["queues"]["queue"].to_pylist()) == ["KEPT", "OTHER"]
    assert parsed.rejects == []


def test_two_environments_are_not_a_history(tmp_path):
    for folder, text in (("prod", OLD), ("dev", NEW)):
        (tmp_path / folder).mkdir()
        (tmp_path / folder / "HUB.mqsc").write_text(text)
    with pytest.raises(IngestError, match="environments"):
        parse_files(Files([tmp_path]), "mixed")


def test_dumps_without_any_time_are_merged_with_a_note(tmp_path):
    for folder, text in (("before", OLD), ("after", NEW)):
        (tmp_path / folder).mkdir()
        (tmp_path / folder / "HUB.mqsc").write_text(without_comments(text))
    (note,) = parse_files(Files([tmp_path], observer="{stem}"), "merged").notes
    assert "before/HUB.mqsc" in note


def test_an_undated_dump_next_to_its_rotated_copies_gets_that_note(tmp_path):
    (tmp_path / "HUB.mqsc-20260504").write_text(without_comments(OLD))
    (tmp_path / "HUB.mqsc").write_text(without_comments(NEW))
    (note,) = parse_files(Files([tmp_path], observer="HUB"), "merged").notes
    assert "HUB.mqsc-20260504" in note


def test_a_damaged_file_of_an_earlier_day_is_not_read(tmp_path):
    (tmp_path / "HUB_20260503.mqsc.gz").write_bytes(gzip.compress(OLD.encode())[:40])
    (tmp_path / "HUB_20260504.mqsc").write_text(OLD)
    (tmp_path / "HUB_20260505.mqsc").write_text(NEW)
    parsed = parse_files(Files([tmp_path]), "newest")
    assert parsed.tables["queues"]["queue"].to_pylist() == ["KEPT"]
