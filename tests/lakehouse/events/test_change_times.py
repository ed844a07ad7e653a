"""A change between two captures adds failures only from a time that is stated or shown.

Each case has its own sender, gateway and two hosts. The sender and the gateway each put a message
to an alias every hour from 08:30 to 17:30 UTC. The captures are taken at 06:00 UTC.
"""

from collections import Counter, defaultdict
from datetime import UTC, datetime, timedelta, timezone
from typing import NamedTuple
from zoneinfo import ZoneInfo

import pytest

import clwl_spark as cw
from clwl_spark.lakehouse.stored_snapshots.clocks import find_clocks, parse_zone, zones_of
from clwl_spark.snapshots.input_files import find_definition_sources

pytestmark = pytest.mark.core

NEW_YORK = ZoneInfo("America/New_York")
BERLIN = ZoneInfo("Europe/Berlin")
TOKYO = ZoneInfo("Asia/Tokyo")
LONG_AGO = -1000


def at(hour):
    """Berlin's clocks go back at hour 25."""
    return datetime(2026, 10, 24, tzinfo=UTC) + timedelta(hours=hour)


class Case(NamedTuple):
    """A definition is (qmgr, head, attributes, hour in UTC).

    `@` stands for the case's name, and `#` for its initial, so some clusters share queue names.
    """

    failed: int
    doubt: tuple = ()
    changes: tuple = ()
    first: tuple = ()
    zone: object = UTC
    shows_offset: bool = True
    is_dated: bool = True
    platform: str = "UNIX"
    host_mqsc: tuple = ("", "")  # More commands for host A, in each capture.


def alias(attributes, hour):
    return (
        "@.G",
        "QALIAS(#.IN)",
        attributes and f"CLUSTER(@.F) DEFBIND(NOTFIXED) {attributes}",
        hour,
    )


def queue(host, attributes, hour, name="#.Q"):
    return f"@.{host}", f"QLOCAL({name})", f"CLUSTER(@.B) DEFBIND(NOTFIXED) {attributes}", hour


DISABLED = (alias("TARGET(#.Q) PUT(DISABLED)", 13),)
CREATED = {"first": (alias("", LONG_AGO),), "changes": (alias("TARGET(#.Q)", 8),)}
STANDBY = (queue("B", "PUT(DISABLED)", LONG_AGO),)
SWITCH = (queue("B", "PUT(ENABLED)", 13), queue("A", "PUT(DISABLED)", 13.1))
MOVED = (queue("A", "", 13, "#.NEW"), alias("TARGET(#.NEW)", 13), queue("A", "PUT(DISABLED)", 13))
BLOCK = "SET CHLAUTH('*') TYPE(ADDRESSMAP) ADDRESS('*') USERSRC(NOACCESS)\n"
LISTENER = "DEFINE LISTENER(L) TRPTYPE(TCP) PORT(1414) CONTROL(QMGR)\n"
USER = "ALTER CHANNEL(@.BA) CHLTYPE(CLUSRCVR) MCAUSER('mca')\n"
CONNECTS = USER + "SET AUTHREC OBJTYPE(QMGR) PRINCIPAL('mca') AUTHADD(CONNECT,SETALL)\n"
GRANT = "SET AUTHREC PROFILE(#.Q) OBJTYPE(QUEUE) PRINCIPAL('mca') AUTHADD(PUT,SETALL)\n"
PUTS = CONNECTS + GRANT
CASES = {
    "STATED": Case(10, changes=DISABLED),
    "WEST": Case(10, ("INCOMPLETE_CHANGE", 8), DISABLED, zone=NEW_YORK),
    "EAST": Case(0, ("INCOMPLETE_CHANGE", 10), DISABLED, zone=TOKYO),
    "ZOS": Case(10, changes=DISABLED, zone=TOKYO, shows_offset=False, platform="z/OS"),
    "DST": Case(6, ("INCOMPLETE_CHANGE", 4), DISABLED, zone=BERLIN),
    "NO_ZONE": Case(0, ("INCOMPLETE_CHANGE", 20), DISABLED, shows_offset=False),
    "NO_DATE": Case(0, ("INCOMPLETE_CHANGE", 20), DISABLED, is_dated=False),
    "SHORTER": Case(
        0,
        ("INCOMPLETE_CHANGE", 20),
        (queue("A", "MAXMSGL(50)", 13), queue("B", "MAXMSGL(50)", 13)),
        shows_offset=False,
    ),
    "CREATED_UTC": Case(0, shows_offset=False, **CREATED),
    "CREATED_EAST": Case(4, ("ASSUMED_TIME_ZONE", 4), zone=BERLIN, shows_offset=False, **CREATED),
    "MOVED": Case(0, (), (*MOVED, queue("B", "PUT(DISABLED)", 13)), shows_offset=False),
    "SWITCH": Case(0, (), SWITCH, STANDBY, shows_offset=False),
    "SWITCH_NO_DATE": Case(0, (), SWITCH, STANDBY, is_dated=False),
    "LOCKED": Case(0, ("INCOMPLETE_CHANGE", 10), host_mqsc=("", BLOCK)),
    "DEAF": Case(0, ("INCOMPLETE_CHANGE", 10), host_mqsc=(LISTENER, "")),
    "OTHER_PORT": Case(
        0, ("INCOMPLETE_CHANGE", 10), host_mqsc=(LISTENER, LISTENER.replace("1414", "1415"))
    ),
    "RENAMED": Case(0, host_mqsc=(LISTENER, LISTENER.replace("(L)", "(M)"))),
    "REVOKED": Case(0, ("INCOMPLETE_CHANGE", 10), host_mqsc=(PUTS, CONNECTS)),
    "USER_LEFT": Case(0, host_mqsc=(PUTS + GRANT.replace("mca", "ann"), PUTS)),
    "NOT_DUMPED": Case(0, host_mqsc=(PUTS, USER)),
    "SUSPENDED": Case(0, host_mqsc=("", "SUSPEND QMGR CLUSTER(@.B)\n")),
    "TWICE": Case(0, ("INFERRED_HARM", 6), (SWITCH[1], queue("B", "PUT(ENABLED)", 16)), STANDBY),
    "BOTH_DISABLED": Case(6, (), (SWITCH[1], queue("B", "PUT(DISABLED)", 15))),
}


def dump_text(case, qmgr, clusters, objects, now):
    text = (
        f"* Script generated on {now.astimezone(case.zone):%F at %H.%M.%S}\n"
        f"* Queue manager name: {qmgr}\n* Queue manager platform: {case.platform}\n"
        f"* Command issued: dmpmqcfg -a\nDEFINE NAMELIST(ALL) NAMES({','.join(clusters)})\n"
        "ALTER QMGR REPOSNL(ALL) DEADQ(DEAD)\nDEFINE QLOCAL(DEAD)\n"
    )
    for cluster in clusters:
        channel = f"CHANNEL({cluster}{qmgr[-1]})"
        text += f"DEFINE {channel} CHLTYPE(CLUSRCVR) CLUSTER({cluster}) CONNAME('{qmgr}')\n"
    for owner, head, attributes, hour in objects:
        time = at(hour).astimezone(UTC if case.platform == "z/OS" else case.zone)
        altered = f"*  ALTDATE({time:%F}) +\n*  ALTTIME({time:%H.%M.%S}) +\n" * case.is_dated
        if owner == qmgr and attributes:
            text += f"DEFINE {head} +\n{altered}   {attributes} REPLACE\n"
    return text


def write_capture(folder, cases, day):
    folder.mkdir()
    now = at(6 + 24 * day)
    members = {"@.S": ["@.F"], "@.G": ["@.F", "@.B"], "@.A": ["@.B"], "@.B": ["@.B"]}
    for name, case in cases.items():
        usual = (alias("TARGET(#.Q)", LONG_AGO), queue("A", "", LONG_AGO), queue("B", "", LONG_AGO))
        latest = {each[:2]: each for each in (*usual, *case.first, *case.changes * day)}
        for qmgr, clusters in members.items():
            text = dump_text(case, qmgr, clusters, latest.values(), now)
            if qmgr == "@.A":
                text += case.host_mqsc[day]
            own_name = qmgr.replace("@", name)
            (folder / f"{own_name}.mqsc").write_text(text.replace("@", name).replace("#", name[0]))
            if case.shows_offset:
                (folder / f"{own_name}.txt").write_text(
                    f"Starting MQSC for queue manager {own_name}.\n       : * {now:%FT%TZ}\n"
                    "     1 : DISPLAY CHSTATUS(*)\nAMQ8420I: Channel Status not found.\n"
                )
    return folder


def write_puts(path, cases, day=0):
    senders = [f"{name}.{role}" for name in cases for role in "SG"]
    times = [at(8.5 + hour + 24 * day) for hour in range(10)]
    rows = (f"{sender},{time:%FT%TZ},{sender[0]}.IN,100\n" for sender in senders for time in times)
    path.write_text("qmgr,put_time,object_name,msg_length\n" + "".join(rows))
    return path


@pytest.fixture(scope="module")
def results(spark, tmp_path_factory):
    """UTC is stated for the cases that show an offset. The others have no zone at all."""
    by_offset = {}
    for shows_offset, zone in ((True, "UTC"), (False, None)):
        cases = {name: case for name, case in CASES.items() if case.shows_offset == shows_offset}
        by_offset[shows_offset] = route(spark, tmp_path_factory.mktemp("changes"), cases, zone)
    return by_offset


def route(spark, folder, cases, zone):
    with cw.lake(folder / "lake", spark=spark, create=True) as lake:
        for day in (0, 1):
            dumps = write_capture(folder / f"dumps{day}", cases, day)
            lake.ingest(dumps, f"day{day}", valid_from=at(6 + 24 * day), time_zone=zone)
        lake.load(write_puts(folder / "puts.csv", cases))
        doubts = defaultdict(Counter)
        for doubt in lake.route(hops=8).to_json()["run"]["doubts"]:
            doubts[doubt["qmgr"][:-2]][doubt["kind"]] += doubt["size"]
        failed = lake.view("puts").where("progress = 'failed'").collect()
        return Counter(put.qmgr[:-2] for put in failed), doubts


@pytest.mark.full
@pytest.mark.parametrize("name", CASES)
def test_a_change_adds_failures_only_from_a_known_time(results, name):
    case = CASES[name]
    failed, doubts = results[case.shows_offset]
    assert failed[name] == case.failed
    assert list(doubts[name].items()) == ([case.doubt] if case.doubt else [])


@pytest.mark.parametrize(
    ("stated", "minutes_ahead", "expected"),
    [
        (None, [0], ["UTC", "UTC+14:00", "UTC-12:00"]),
        (None, [-243], ["UTC-04:00", "UTC+14:00", "UTC-12:00"]),
        (None, [330], ["UTC+05:30", "UTC+14:00", "UTC-12:00"]),
        (None, [30], ["UTC", "UTC+14:00", "UTC-12:00"]),
        (None, [None, 120], ["UTC+02:00", "UTC+14:00", "UTC-12:00"]),
        (TOKYO, [None], ["Asia/Tokyo"]),
        (TOKYO, [540], ["Asia/Tokyo"]),
        (TOKYO, [570], ["Asia/Tokyo"]),
        (TOKYO, [120], ["Asia/Tokyo", "UTC+02:00"]),
        (TOKYO, [120, 540], ["UTC+02:00", "Asia/Tokyo"]),
    ],
)
def test_a_header_and_its_status_show_an_offset(tmp_path, stated, minutes_ahead, expected):
    for number, minutes in enumerate(minutes_ahead):
        local = at(6).astimezone(timezone(timedelta(minutes=minutes or 0)))
        header = f"* Script generated on {local:%F at %H.%M.%S}\n* Queue manager name: QM{number}\n"
        (tmp_path / f"QM{number}.mqsc").write_text(header)
        if minutes is not None:
            (tmp_path / f"QM{number}.txt").write_text(f"* {at(6):%FT%TZ}\n")
    clocks = find_clocks(find_definition_sources([tmp_path], None), stated)
    assert zones_of(clocks.zones, "QM0") == tuple(map(parse_zone, expected))


def test_the_stated_zone_outranks_the_clock_of_a_machine_that_dumps_as_a_client(tmp_path):
    (tmp_path / "QM.mqsc").write_text(
        f"* Script generated on {at(6).astimezone(NEW_YORK):%F at %H.%M.%S}\n"
        "* Queue manager name: QM\n* Command issued: dmpmqcfg -m QM -c default\n"
    )
    (tmp_path / "QM.txt").write_text(f"* {at(6):%FT%TZ}\n")
    clocks = find_clocks(find_definition_sources([tmp_path], None), UTC)
    assert zones_of(clocks.zones, "QM") == (UTC,)


@pytest.mark.full
@pytest.mark.slow
def test_the_next_job_reports_the_doubt_and_the_zone_settles_it(spark, tmp_path):
    # Read as UTC, the second capture starts at 02:00, and the change is at 13:00.
    cases = {
        "C": Case(
            2, changes=(alias("TARGET(#.Q) PUT(DISABLED)", 17),), zone=NEW_YORK, shows_offset=False
        )
    }
    dumps = [write_capture(tmp_path / f"dumps{day}", cases, day) for day in (0, 1)]
    puts = [write_puts(tmp_path / f"puts{day}.csv", cases, day) for day in (0, 1)]
    with cw.lake(tmp_path / "lake", spark=spark, create=True) as lake:
        assert lake.daily(topology=dumps[0], records=puts[0]).to_json()["verdict"] == "ok"
        job = lake.daily(topology=dumps[1], records=puts[1]).to_json()
        assert job["progress"]["failed"] == 20
        assert [(each["kind"], each["size"]) for each in job["doubts"]] == [
            ("INCOMPLETE_CHANGE", 20)
        ]

    with cw.lake(tmp_path / "lake", spark=spark, settings={"time_zone": NEW_YORK.key}) as lake:
        job = lake.daily(topology=dumps[1], records=puts[1]).to_json()
        assert (job["progress"]["failed"], job["doubts"]) == (22, [])
        assert lake.view("doubts").isEmpty()
        starts = lake.table("snapshots").where("base IS NULL").select("valid_from").collect()
        assert sorted(start.astimezone(UTC) for (start,) in starts) == [at(2), at(30)]
