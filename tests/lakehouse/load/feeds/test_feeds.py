"""A delivery replaces its feed's period, and nothing else."""

import gzip
from datetime import UTC, date, datetime
from zoneinfo import ZoneInfo

import pandas as pd
import pyarrow as pa
import pytest
from deltalake import write_deltalake
from support.estates.outage_estate import event_text
from support.kills.writes import watching_writes

import clwl_spark as cw
from clwl_spark.errors import InputError, UsageError
from clwl_spark.lakehouse.load.feeds.parts import ends_within_value
from clwl_spark.lakehouse.load.loaded.feed_period import FeedPeriod, parse_feed_period

pytestmark = pytest.mark.core

MONDAY = "2026-09-07"
TUESDAY = "2026-09-08"
PARIS = ZoneInfo("Europe/Paris")


def put(order, minute, queue="Q", day=MONDAY, **columns):
    time = pd.Timestamp(f"{day}T08:{minute:02}:00Z")
    return {"order_id": order, "qmgr": "A", "put_time": time, "object_name": queue, **columns}


def write_csv(path, puts):
    pd.DataFrame(puts, columns=list(puts[0] if puts else put("", 0))).to_csv(path, index=False)
    return path


@pytest.fixture
def opened(spark, tmp_path):
    with cw.lake(tmp_path / "lake", spark=spark, create=True) as lake:
        yield lake


@pytest.fixture
def deliver(opened, tmp_path):
    """Load puts as a file of one name, and return the numbers of added and removed ones."""

    def delivered(puts, feed="orders", period=MONDAY, **options):
        file = write_csv(tmp_path / "puts.csv", puts)
        change = opened.load(
            file, feed=feed, period=period, keep_columns="order_id", **options
        ).feed
        return change.added, change.removed

    return delivered


def table(lake, name):
    return lake.tables.in_memory(name).to_pylist()


def orders(lake):
    kept = (row["kept_values"] or '{"":""}' for row in table(lake, "messages"))
    return sorted(values.split('"')[3] for values in kept)


def problems(lake):
    return sorted((row["kind"], row["rows"]) for row in table(lake, "load_problems"))


@pytest.mark.quick
@pytest.mark.parametrize(
    ("period", "zone", "text"),
    [
        (MONDAY, None, MONDAY),
        (date(2026, 9, 7), None, MONDAY),
        ("2026-09-07/2026-09-10", None, "2026-09-07/2026-09-10"),
        ((date(2026, 9, 7), TUESDAY), None, MONDAY),
        (MONDAY, PARIS, "2026-09-06T22:00:00Z/2026-09-07T22:00:00Z"),
        ("2026-10-25", PARIS, "2026-10-24T22:00:00Z/2026-10-25T23:00:00Z"),
        ("2026-09-07T08:00/2026-09-07T09:00Z", PARIS, "2026-09-07T06:00:00Z/2026-09-07T09:00:00Z"),
        ((pd.Timestamp(f"{MONDAY}T00:00Z"), datetime(2026, 9, 8, tzinfo=UTC)), PARIS, MONDAY),
    ],
)
def test_a_period_is_in_the_stated_zone_and_its_load_id_names_it(period, zone, text):
    parsed = parse_feed_period("orders", period, zone)
    assert parsed.load_id == f"orders@{text}"
    assert FeedPeriod.of_load(parsed.load_id) == parsed


@pytest.mark.quick
@pytest.mark.parametrize(
    ("feed", "period"),
    [
        ("orders", None),
        (None, MONDAY),
        ("a@b", MONDAY),
        ("it's", MONDAY),
        ("orders", "2026-09-31"),
        ("orders", "9999-12-31"),
        ("orders", "2d"),
        ("orders", 7),
        ("orders", f"{MONDAY}T00:00Z"),
        ("orders", datetime(2026, 9, 7, tzinfo=UTC)),
        ("orders", f"{MONDAY}/"),
        ("orders", f"{MONDAY}/{MONDAY}"),
        ("orders", f"{MONDAY}/{TUESDAY}/2026-09-09"),
    ],
)
def test_an_invalid_feed_or_period_is_rejected(feed, period):
    with pytest.raises(UsageError):
        parse_feed_period(feed, period, None)


def test_a_rerun_replaces_only_its_feed_and_period(opened, deliver):
    deliver([put("R1", 1), put("R2", 2)], feed="refunds")
    deliver([put("T1", 1, day=TUESDAY)], period=TUESDAY)
    assert deliver([put("O1", 1), put("O2", 2), put("O2", 2), put("O3", 3, "QQ")]) == (4, 0)

    assert deliver([put("O2", 2), put("O3", 3), put("LATE", 0)], replace=True) == (2, 3)
    assert deliver([put("O2", 2), put("O9", 3), put("LATE", 0)]) == (1, 1)
    assert orders(opened) == ["LATE", "O2", "O9", "R1", "R2", "T1"]
    assert {row["object_name"] for row in table(opened, "messages")} == {"Q"}
    assert problems(opened) == []


def test_the_same_rows_write_nothing_in_any_order_or_format(opened, deliver, tmp_path):
    puts = [put("O1", 1), put("O2", 1), put("O3", 2)]
    deliver(puts)
    frame = pd.DataFrame(puts[::-1])
    write_deltalake(tmp_path / "table", pa.Table.from_pandas(frame))
    options = {"feed": "orders", "period": MONDAY, "keep_columns": "order_id"}

    written = []
    with watching_writes(before=lambda _, name: written.append(name)):
        assert deliver(puts[::-1]) == (0, 0)
        assert opened.load_frame(frame, **options).already_loaded
        assert not opened.load(tmp_path / "table", **options).written
    assert written == []


def test_input_that_cannot_be_the_whole_period_changes_nothing(opened, deliver, tmp_path):
    puts = [put("O1", 1), put("O2", 2)]
    deliver(puts)
    first = write_csv(tmp_path / "first.csv", puts[:1])
    (tmp_path / "broken.parquet").write_bytes(b"PAR1 and no more")
    (tmp_path / "cut.csv").write_text(first.read_text() + "O2,A,2026-09")
    options = {"feed": "orders", "period": MONDAY, "keep_columns": "order_id"}
    midnight = put("O3", 0) | {"put_time": pd.Timestamp(f"{TUESDAY}T00:00Z")}
    without_time = pd.DataFrame([puts[0], puts[1] | {"put_time": pd.NaT}])
    without_queue = pd.DataFrame([puts[0], puts[1] | {"object_name": None}])

    attempts = {
        "object_name is empty": lambda: opened.load_frame(without_queue, **options),
        "outside its period": lambda: deliver([*puts, midnight]),
        "put_time is empty": lambda: opened.load_frame(without_time, **options),
        "is empty, but": lambda: deliver([]),
        "unload orders@2026-09-07": lambda: opened.load_frame(without_time[:0], **options),
        "invalid row": lambda: deliver([puts[1] | {"put_time": "soon"}, puts[0]]),
        "broken.parquet": lambda: opened.load(first, tmp_path / "broken.parquet", **options),
        "last record is incomplete": lambda: opened.load(tmp_path / "cut.csv", **options),
        "leave out part": lambda: deliver(puts, until=f"{MONDAY}T08:02:00Z"),
    }
    written = []
    with watching_writes(before=lambda _, name: written.append(name)):
        for problem, attempt in attempts.items():
            with pytest.raises((InputError, UsageError), match=problem):
                attempt()
        assert deliver(puts[:1], dry_run=True, replace=True) == (0, 1)
    assert written == []


def test_a_delivery_that_lacks_puts_is_refused_until_replace_states_it(opened, deliver):
    of_a = [put("O1", 1), put("O2", 2), put("O3", 3, "ORDRES")]
    of_web = [put("W1", 1, qmgr="WEB")]
    tuesday = [put("T1", 1, day=TUESDAY)]
    late = [put(f"L{minute}", minute) for minute in range(10, 15)]
    deliver(of_a + of_web)
    deliver(tuesday, period=TUESDAY)
    options = {"feed": "orders", "period": MONDAY, "keep_columns": "order_id"}

    attempts = {
        "3 put.s. fewer": lambda: deliver(of_a[:1]),
        "1 put.s. fewer": lambda: opened.load_frame(pd.DataFrame(of_a), **options),
        "of WEB fewer": lambda: deliver(of_a + late),
        "of A to ORDRES fewer": lambda: deliver(of_a[:2] + of_web + late),
        f"for {TUESDAY},": lambda: deliver(of_a + of_web + late, period=f"{MONDAY}/2026-09-09"),
    }
    written = []
    with watching_writes(before=lambda _, name: written.append(name)):
        for problem, attempt in attempts.items():
            with pytest.raises(InputError, match=problem):
                attempt()
    assert written == []

    # The time, the object and the sender of a put are corrected, and a late one is added.
    corrected = [put("O1", 30), put("O2", 2), put("O3", 3), put("W1", 1, qmgr="WWW"), late[0]]
    assert deliver(corrected) == (4, 3)
    assert opened.load_frame(pd.DataFrame(late[:1]), replace=True, **options).feed["removed"] == 4
    assert deliver([], replace=True) == (0, 1)
    assert orders(opened) == ["T1"]


def test_an_empty_period_is_accepted_and_equal_files_both_count(opened, deliver, tmp_path):
    assert deliver([]) == (0, 0)
    first = write_csv(tmp_path / "first.csv", [put("O1", 1)])
    (tmp_path / "second.csv.gz").write_bytes(gzip.compress(first.read_bytes()))
    loaded = opened.load(first, tmp_path / "second.csv.gz", feed="orders", period=MONDAY)
    assert loaded.feed.added == 2


def test_an_invalid_row_is_a_problem_until_its_period_is_delivered_again(opened, deliver):
    with_invalid = [put("O2", 2) | {"put_time": "soon"}, put("O1", 1)]
    for _ in range(2):
        deliver(with_invalid, period=f"{MONDAY}/2026-09-09")
    assert problems(opened) == [("EMPTY", 0), ("INVALID", 1)]
    assert len(table(opened, "load_rejects")) == 1

    deliver([put("O1", 1), put("O2", 2)])
    assert problems(opened) == [("EMPTY", 0), ("INVALID", 1)]
    deliver([], period=TUESDAY)
    assert problems(opened) == [("EMPTY", 0)]


def test_puts_without_a_feed_stay_and_are_in_doubt_until_they_are_unloaded(
    opened, deliver, tmp_path
):
    old = opened.load(write_csv(tmp_path / "puts.csv", [put("O1", 1), put("O2", 2)]))
    deliver([put("O1", 1), put("O3", 3)])
    assert orders(opened) == ["", "", "O1", "O3"]
    assert problems(opened) == [("REPEATED", 2)]

    opened.unload(*old.loads.values())
    assert orders(opened) == ["O1", "O3"]
    assert problems(opened) == []

    with pytest.raises(InputError, match="feed='orders'"):
        opened.load(write_csv(tmp_path / "late.csv", [put("LATE", 2)]))


@pytest.mark.parametrize("is_feed_first", [True, False])
def test_a_put_whose_id_another_source_has_counts_once(opened, deliver, tmp_path, is_feed_first):
    puts = [put(f"O{number}", number, message_id=f"{number:048x}") for number in (1, 2, 3)]
    file = write_csv(tmp_path / "other.csv", puts[:2])
    steps = [lambda: opened.load(file, keep_columns="order_id"), lambda: deliver(puts)]
    for step in steps[::-1] if is_feed_first else steps:
        step()
    assert orders(opened) == ["O1", "O2", "O3"]
    assert deliver(puts) == (0, 0)

    assert deliver(puts[1:], replace=True) == (0, 1)
    assert orders(opened) == ["O1", "O2", "O3"]
    opened.unload(file)
    assert orders(opened) == ["O2", "O3"]
    assert deliver(puts[1:]) == (0, 0)
    assert problems(opened) == []


def test_unload_removes_a_period_whichever_delivery_added_its_puts(opened, deliver):
    puts = [put("O1", 1), put("T1", 1, day=TUESDAY)]
    deliver(puts, period=f"{MONDAY}/2026-09-09")
    deliver([puts[0], put("O2", 2)])
    deliver([put("R1", 1)], feed="refunds")

    assert opened.unload(f"orders@{MONDAY}", dry_run=True).removed == 2
    assert opened.unload(f"orders@{MONDAY}").removed == 2
    assert orders(opened) == ["R1", "T1"]
    assert problems(opened) == []
    with pytest.raises(UsageError, match="matches no load"):
        opened.unload(f"order@{MONDAY}")
    assert deliver(puts[:1]) == (1, 0)


def test_a_rerun_may_shift_its_own_numbers_without_a_restart(opened, deliver):
    def numbered(hours):
        start = pd.Timestamp(f"{MONDAY}T00:00Z")
        return [
            put(f"O{hour}", 0, put_seq=number) | {"put_time": start + pd.Timedelta(hours=hour)}
            for number, hour in enumerate(hours, start=1)
        ]

    deliver(numbered([1, 5, 9]))
    assert deliver(numbered([1, 3, 5, 9])) == (3, 2)
    stored = sorted(table(opened, "messages"), key=lambda row: row["put_time"])
    assert [row["put_seq"] for row in stored] == [1, 2, 3, 4]


def test_redelivering_a_put_that_another_source_timed_more_precisely_changes_nothing(
    opened, deliver, tmp_path
):
    coarse = put("O1", 1, message_id="01" * 24)
    precise = coarse | {"put_time": coarse["put_time"] + pd.Timedelta(milliseconds=250)}
    opened.load(write_csv(tmp_path / "other.csv", [precise]))
    deliver([coarse])
    assert deliver([coarse]) == (0, 0)
    assert len(table(opened, "messages")) == 1


def test_mq_records_next_to_a_feed_are_loaded_as_usual(opened, tmp_path):
    events = tmp_path / "events.json"
    events.write_text(event_text(datetime(2026, 9, 6, tzinfo=UTC), "A", "TO.B", "RETRYING"))
    puts = write_csv(tmp_path / "puts.csv", [put("O1", 1)])
    loaded = opened.load(puts, events, feed="orders", period=MONDAY)
    assert (loaded.feed.added, loaded.rows["status_events"]) == (1, 1)
    assert opened.load(puts, events, feed="orders", period=MONDAY).known == 1
    with pytest.raises(InputError, match="no table of puts"):
        opened.load(events, feed="orders", period=MONDAY)


def with_ids(*numbers):
    return [put(f"O{number}", number, message_id=f"{number:048x}") for number in numbers]


def test_the_same_id_counts_once_within_a_delivery(opened, tmp_path):
    options = {"feed": "orders", "period": MONDAY, "keep_columns": "order_id"}
    precise = [
        row | {"put_time": row["put_time"] + pd.Timedelta("250ms")} for row in with_ids(1, 2)
    ]
    reused = with_ids(3)[0] | {"put_time": pd.Timestamp(f"{MONDAY}T09:00Z")}
    rows = [*with_ids(1, 2, 3), reused]
    files = [write_csv(tmp_path / "first.csv", precise), write_csv(tmp_path / "second.csv", rows)]
    assert opened.load(*files, **options).feed.puts == 4
    assert opened.load_frame(pd.DataFrame(rows * 2), **options).already_loaded
    assert orders(opened) == ["O1", "O2", "O3", "O3"]


@pytest.mark.parametrize(("feed", "puts"), [("shop", with_ids(1, 2)), ("Orders", [put("O1", 1)])])
def test_a_feed_that_repeats_another_is_in_doubt_until_one_is_unloaded(opened, deliver, feed, puts):
    deliver(puts)
    deliver(puts, feed=feed)
    assert problems(opened) == [("REPEATED", len(puts))]
    opened.unload(f"orders@{MONDAY}")
    assert (len(orders(opened)), problems(opened)) == (len(puts), [])


HEADER = "qmgr,put_time,object_name\n"
ROWS = f"A,{MONDAY}T08:00:00Z,SALES\nA,{MONDAY}T09:00:00Z,SALES"


@pytest.mark.parametrize(
    ("name", "text"),
    [
        ("b.csv", ""),
        ("part-00001.csv", ""),
        ("b.csv.part", HEADER),
        ("b.csv.tmp", HEADER),
        ("b.csv._COPYING_", HEADER),
        ("_temporary/0/part-00001.csv", HEADER + ROWS),
        ("b.csv", HEADER + ROWS[:-2]),
    ],
)
def test_a_delivery_with_a_damaged_part_is_refused(opened, tmp_path, name, text):
    part = tmp_path / "day" / name
    part.parent.mkdir(parents=True)
    part.write_text(text)
    (tmp_path / "day" / "a.csv").write_text(HEADER + ROWS)
    with pytest.raises(InputError, match="is incomplete"):
        opened.load(tmp_path / "day", feed="orders", period=MONDAY, replace=True)
    assert table(opened, "loads") == []


def test_a_whole_export_may_have_markers_and_parts_without_rows(opened, tmp_path):
    folder = tmp_path / "day"
    (folder / "_temporary").mkdir(parents=True)
    empty = ["_SUCCESS", ".part-00000.csv.crc", "part-00002.csv", "events.json"]
    parts = {"part-00000.csv": HEADER + ROWS, "part-00001.csv": HEADER}
    for name, text in (dict.fromkeys(empty, "") | parts).items():
        (folder / name).write_text(text)
    pd.DataFrame([put("O1", 1)])[:0].to_parquet(folder / "part-00003.parquet")
    assert opened.load(folder, feed="orders", period=MONDAY).feed.puts == 2


@pytest.mark.quick
@pytest.mark.parametrize(
    ("values", "is_cut"),
    [
        ("SALES SALES SAL", True),
        ("SALES SALES ", True),
        ("414D0A 414D1B 414D2", True),
        ("SALES SALES.EU SALES", False),
        ("AUTH SALE PAY", False),
        ("8 9 10", False),
        ("SALES", False),
    ],
)
def test_a_last_value_is_cut_if_earlier_ones_show_that_it_goes_on(values, is_cut):
    lines = [f"A;{value}" for value in ["last", *values.split(" ")]]
    assert ends_within_value("\r\n".join(lines)) == is_cut


@pytest.mark.parametrize("options", [{}, {"feed": "orders", "period": MONDAY}])
def test_two_exports_with_the_same_ids_but_other_times_are_refused(opened, tmp_path, options):
    right = with_ids(1, 2, 3)
    wrong = [row | {"put_time": row["put_time"] + pd.Timedelta("1min")} for row in right]
    files = [write_csv(tmp_path / "wrong.csv", wrong), write_csv(tmp_path / "right.csv", right)]
    with pytest.raises(InputError, match="two different times"):
        opened.load(*files, **options)


@pytest.mark.parametrize(
    ("has_ids", "correction"),
    [
        (False, {}),
        (False, {"object_name": "OTHER"}),
        (True, {"object_name": "OTHER"}),
        (True, {"put_time": pd.Timestamp(f"{MONDAY}T09:00Z")}),
    ],
)
def test_a_second_export_that_would_count_twice_is_refused(opened, tmp_path, has_ids, correction):
    rows = with_ids(1, 2, 3, 4) if has_ids else [put("O", minute) for minute in range(4)]
    again = [rows[0] | correction, *rows[1:]]
    files = [write_csv(tmp_path / "old.csv", rows), write_csv(tmp_path / "new.csv", again)]
    with pytest.raises(InputError, match="two exports"):
        opened.load(*files, feed="orders", period=MONDAY)
    assert opened.load(*files, feed="orders", period=MONDAY, keep_repeated=True).feed.puts == 8


@pytest.mark.parametrize(
    "minutes_by_file",
    [
        {"one.csv": [1, 2, 3, 4, 5], "other.csv": [1, 2, 3, 3, 6]},
        {"part-00000-7f3a-c000.csv": [1, 2, 3, 4, 5], "part-00001-7f3a-c000.csv": [1, 2, 3, 4, 5]},
    ],
)
def test_the_parts_of_one_export_may_have_equal_rows(opened, tmp_path, minutes_by_file):
    files = [
        write_csv(tmp_path / name, [put("O", minute) for minute in minutes])
        for name, minutes in minutes_by_file.items()
    ]
    assert opened.load(*files, feed="orders", period=MONDAY).feed.puts == 10


def test_a_repeated_local_hour_is_a_problem_until_its_offset_is_delivered(opened, deliver):
    options = {"period": "2026-10-25", "time_zone": "Europe/Paris"}
    deliver([put("O1", 0) | {"put_time": "2026-10-25 02:30:00"}], **options)
    assert problems(opened) == [("AMBIGUOUS", 1)]
    deliver([put("O1", 0) | {"put_time": "2026-10-25T02:30:00+02:00"}], **options)
    assert problems(opened) == []
