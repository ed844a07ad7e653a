"""Work out the time zones that each queue manager's local times can be in. Source: SEMANTICS S6."""

import re
from collections import defaultdict
from collections.abc import Collection, Mapping
from contextlib import suppress
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime, timedelta, timezone, tzinfo
from pathlib import PurePath
from typing import Final
from zoneinfo import ZoneInfo

from clwl_spark.logs import ignore_progress
from clwl_spark.mq.read.dumps import find_dumps
from clwl_spark.mq.read.texts import FileReading
from clwl_spark.mq.traffic.records import HEADING
from clwl_spark.snapshots.input_files import Sources, parse_each_file

Zones = tuple[tzinfo, ...]
"""The zones that a local time can be in, the likeliest first. It is known if there is only one."""

OTHER_QMGRS: Final = ""

_EXTREME_ZONES: Final = (timezone(timedelta(hours=14)), timezone(timedelta(hours=-12)))
_FRACTIONAL_HOURS: Final = (
    -9.5,
    -3.5,
    -2.5,
    3.5,
    4.5,
    5.5,
    5.75,
    6.5,
    8.75,
    9.5,
    10.5,
    12.75,
    13.75,
)
_REAL_OFFSETS: Final = [timedelta(hours=hours) for hours in (*range(-12, 15), *_FRACTIONAL_HOURS)]
_SAME_CAPTURE: Final = timedelta(minutes=10)
"""A script that saves a dump and then the status takes at most this long."""

_SESSION: Final = re.compile(r"Starting MQSC for queue manager ([\w./%]+)\.")
_ZOS_NAMES: Final = r"(?i:z/?OS|MVS|OS/?390)\b"
_ZOS_DUMP: Final = re.compile(rf"Queue manager platform:[ \t]*{_ZOS_NAMES}")
_ZOS_DISPLAY: Final = re.compile(
    rf'CSQM(?:201|4\d\d)I|PLATFORM\({_ZOS_NAMES}|"platform":\s*"{_ZOS_NAMES}'
)
_OTHER_DISPLAY: Final = "AMQ84"
_REMOTE_OPTION: Final = re.compile(r"\s-[cr]")
"""With these options of dmpmqcfg, the header has the time of another machine."""


@dataclass(frozen=True, slots=True)
class Clocks:
    """What a capture's files show about the clocks that wrote them.

    Attributes:
        zones: those of the local times, by queue manager. OTHER_QMGRS stands for all others.
        zos_qmgrs: the queue managers whose dumps are from z/OS.
        zos_files: the files with only DISPLAY output from z/OS.
    """

    zones: Mapping[str, Zones]
    zos_qmgrs: set[str] = field(default_factory=set)
    zos_files: set[str] = field(default_factory=set)


def zones_of(zones: Mapping[str, Zones], qmgr: str) -> Zones:
    """Return a queue manager's own entry, or else the one for all others."""
    return zones.get(qmgr) or zones.get(OTHER_QMGRS, ())


def parse_zone(name: str) -> tzinfo:
    """Return the zone whose `str` is `name`, such as Europe/Paris or UTC+02:00."""
    if name.startswith(("UTC+", "UTC-")):
        return datetime.strptime(name, "UTC%z").tzinfo or UTC
    return UTC if name == "UTC" else ZoneInfo(name)


def find_clocks(sources: Sources, stated: tzinfo | None) -> Clocks:
    """Compare the local time in each dump's header with the UTC time above its status."""
    headers: dict[str, datetime] = {}
    stamps_by_qmgr: dict[str, list[datetime]] = defaultdict(list)
    dumped_remotely: set[str] = set()
    clocks = Clocks({})

    def search(text: str, name: str, _observer: str | None) -> FileReading:
        dumps = list(find_dumps(text))
        for dump in dumps:
            if _ZOS_DUMP.search(dump.text):
                clocks.zos_qmgrs.update(dump.qmgrs)
            if _REMOTE_OPTION.search(dump.command):
                dumped_remotely.update(dump.qmgrs)
            with suppress(ValueError):
                header = datetime.fromisoformat(dump.generated)
                for qmgr in dump.qmgrs:
                    headers[qmgr] = max(header, headers.get(qmgr, header))
        if not dumps and _OTHER_DISPLAY not in text and _ZOS_DISPLAY.search(text):
            clocks.zos_files.add(name)

        stamps = _absolute_stamps(text)
        if stamps:
            named = {*_SESSION.findall(text), *(qmgr for dump in dumps for qmgr in dump.qmgrs)}
            for qmgr in named or [PurePath(name).stem]:
                stamps_by_qmgr[qmgr] += stamps
        return FileReading(name, (), ())

    parse_each_file(replace(sources, parse=search), ignore_progress)
    shown = {qmgr: _offsets(header, stamps_by_qmgr[qmgr]) for qmgr, header in headers.items()}
    if stated:
        return replace(clocks, zones=_with_stated_zone(stated, headers, shown, dumped_remotely))
    return replace(clocks, zones=_without_stated_zone(shown))


def _absolute_stamps(text: str) -> list[datetime]:
    """Return the times in comment lines that name their offset from UTC."""
    stamps = []
    for stamp in HEADING.findall(text):
        with suppress(ValueError):
            stamps.append(datetime.fromisoformat(stamp))
    return [stamp for stamp in stamps if stamp.tzinfo]


def _offsets(header: datetime, stamps: Collection[datetime]) -> set[timedelta]:
    """Return each offset of a real zone in which a header agrees with one of the stamps."""
    offsets = set()
    for stamp in stamps:
        ahead = header.replace(tzinfo=UTC) - stamp
        error, nearest = min((abs(ahead - offset), offset) for offset in _REAL_OFFSETS)
        if error <= _SAME_CAPTURE:
            offsets.add(nearest)
    return offsets


def _without_stated_zone(shown: Mapping[str, set[timedelta]]) -> dict[str, Zones]:
    """Take a shown offset only for the likeliest: it is that of the machine that took the dump."""
    own = {qmgr: timezone(min(offsets)) for qmgr, offsets in shown.items() if len(offsets) == 1}
    distinct = set(own.values())
    own[OTHER_QMGRS] = distinct.pop() if len(distinct) == 1 else UTC
    return {qmgr: (likeliest, *_EXTREME_ZONES) for qmgr, likeliest in own.items()}


def _with_stated_zone(
    stated: tzinfo,
    headers: Mapping[str, datetime],
    shown: Mapping[str, set[timedelta]],
    dumped_remotely: Collection[str],
) -> dict[str, Zones]:
    agreeing = {qmgr for qmgr in shown if stated.utcoffset(headers[qmgr]) in shown[qmgr]}
    zones: dict[str, Zones] = dict.fromkeys([*shown, OTHER_QMGRS], (stated,))
    for qmgr, offsets in shown.items():
        if len(offsets) != 1:
            continue
        (offset,) = offsets
        # A status from half an hour before the dump is far likelier than such a neighbouring zone.
        if abs(offset - (stated.utcoffset(headers[qmgr]) or timedelta())) < timedelta(hours=1):
            continue
        if agreeing:
            zones[qmgr] = (timezone(offset), stated)
        elif qmgr not in dumped_remotely:
            # No other file confirms the stated zone, but the status may be from another hour.
            zones[qmgr] = (stated, timezone(offset))
    return zones
