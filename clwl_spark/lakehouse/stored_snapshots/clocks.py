"""Work out the time zones that each queue manager's local times can be in. Source: SEMANTICS S6.

A dump's *header* has a local time without a zone. A *stamp* is a time with an offset from UTC, in a
comment above a status. If both were written together, their difference shows the zone. The *stated*
zone is the one that the user has set.
"""

import re
from collections import defaultdict
from collections.abc import Collection, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta, timezone, tzinfo
from pathlib import PurePath
from typing import Final
from zoneinfo import ZoneInfo

from clwl_spark.mq.read.dumps import Dump, find_dumps
from clwl_spark.mq.traffic.records import find_headings
from clwl_spark.snapshots.input_files import Sources, search_files

Zones = tuple[tzinfo, ...]
"""The zones that a local time can be in, the likeliest first. It is known if there is only one."""

OTHER_QMGRS: Final = ""

_EXTREME_ZONES: Final = (timezone(timedelta(hours=14)), timezone(timedelta(hours=-12)))
_HALF_HOURS: Final = (-9.5, -3.5, -2.5, 3.5, 4.5, 5.5, 6.5, 9.5, 10.5)
_FRACTIONAL_HOURS: Final = (*_HALF_HOURS, 5.75, 8.75, 12.75, 13.75)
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
    """Work out each queue manager's possible time zones from the files of a capture.

    It compares the local time in each dump's header with the UTC time above that queue manager's
    status. `stated` is the zone that the user has set, if any.
    """
    evidence = _ClockEvidence()
    search_files(sources, evidence.add_file)
    offsets_by_qmgr = {
        qmgr: _matching_offsets(header, evidence.stamps[qmgr])
        for qmgr, header in evidence.headers.items()
    }
    if stated:
        zones = _with_stated_zone(stated, evidence.headers, offsets_by_qmgr, evidence.remote)
    else:
        zones = _without_stated_zone(offsets_by_qmgr)
    return Clocks(zones, evidence.zos_qmgrs, evidence.zos_files)


class _ClockEvidence:
    """Collects the times in a capture's files, and the signs of z/OS.

    Attributes:
        headers: the local time of each queue manager's latest dump.
        stamps: the times with an offset that stand above each queue manager's status.
        remote: the queue managers that another machine has dumped.
    """

    def __init__(self) -> None:
        self.headers: dict[str, datetime] = {}
        self.stamps: dict[str, list[datetime]] = defaultdict(list)
        self.remote: set[str] = set()
        self.zos_qmgrs: set[str] = set()
        self.zos_files: set[str] = set()

    def add_file(self, text: str, name: str) -> None:
        dumps = list(find_dumps(text))
        for dump in dumps:
            self._add_dump(dump)
        # Only the other platforms have AMQ84 message numbers in their DISPLAY output.
        if not dumps and _OTHER_DISPLAY not in text and _ZOS_DISPLAY.search(text):
            self.zos_files.add(name)
        self._add_stamps(text, name, dumps)

    def _add_dump(self, dump: Dump) -> None:
        if _ZOS_DUMP.search(dump.text):
            self.zos_qmgrs.update(dump.qmgrs)
        if _REMOTE_OPTION.search(dump.command):
            self.remote.update(dump.qmgrs)
        with suppress(ValueError):
            header = datetime.fromisoformat(dump.generated)
            for qmgr in dump.qmgrs:
                self.headers[qmgr] = max(header, self.headers.get(qmgr, header))

    def _add_stamps(self, text: str, name: str, dumps: Collection[Dump]) -> None:
        """Note a file's stamps for the queue managers of its runmqsc sessions and dumps."""
        # Only the times that name their offset from UTC count.
        stamps = []
        for heading in find_headings(text):
            with suppress(ValueError):
                time = datetime.fromisoformat(heading[1])
                if time.tzinfo:
                    stamps.append(time)
        if not stamps:
            return
        named_qmgrs = set(_SESSION.findall(text)).union(*(dump.qmgrs for dump in dumps))
        for qmgr in named_qmgrs or [PurePath(name).stem]:
            self.stamps[qmgr] += stamps


def _matching_offsets(header: datetime, stamps: Collection[datetime]) -> set[timedelta]:
    """Return the offsets from UTC under which a header and some stamp are about the same time.

    For example, a header of 10:00 and a stamp of 08:03 UTC give +2 hours. Only the offsets of real
    time zones count.
    """
    offsets = set()
    for stamp in stamps:
        ahead = header.replace(tzinfo=UTC) - stamp
        error, nearest = min((abs(ahead - offset), offset) for offset in _REAL_OFFSETS)
        if error <= _SAME_CAPTURE:
            offsets.add(nearest)
    return offsets


def _without_stated_zone(offsets_by_qmgr: Mapping[str, set[timedelta]]) -> dict[str, Zones]:
    """Return each queue manager's possible zones if the user has not stated one.

    The offset that its files show is the likeliest. It is not certain, because another machine may
    have taken the dump, so the easternmost and the westernmost zone are listed too.
    """
    likeliest = {
        qmgr: timezone(min(offsets))
        for qmgr, offsets in offsets_by_qmgr.items()
        if len(offsets) == 1
    }
    # The other queue managers get the zone that all these share, or else UTC.
    distinct = set(likeliest.values())
    likeliest[OTHER_QMGRS] = distinct.pop() if len(distinct) == 1 else UTC
    return {qmgr: (zone, *_EXTREME_ZONES) for qmgr, zone in likeliest.items()}


def _with_stated_zone(
    stated: tzinfo,
    headers: Mapping[str, datetime],
    offsets_by_qmgr: Mapping[str, set[timedelta]],
    dumped_remotely: Collection[str],
) -> dict[str, Zones]:
    """Give each queue manager the user's zone, and a second one if its files contradict that.

    Args:
        headers: the local time in each queue manager's dump.
        offsets_by_qmgr: the offsets that fit its header and its stamps. Only a single one counts.
        dumped_remotely: the queue managers whose header has the time of another machine, so that
            its offset says nothing about their own zone.
    """
    # The stated zone is confirmed if the files of any queue manager agree with it.
    is_confirmed = any(
        stated.utcoffset(headers[qmgr]) in offsets for qmgr, offsets in offsets_by_qmgr.items()
    )
    zones: dict[str, Zones] = dict.fromkeys([*offsets_by_qmgr, OTHER_QMGRS], (stated,))
    for qmgr, offsets in offsets_by_qmgr.items():
        if len(offsets) != 1:
            continue
        (offset,) = offsets
        stated_offset = stated.utcoffset(headers[qmgr]) or timedelta()
        # A status from half an hour before the dump is far likelier than such a neighbouring zone.
        if abs(offset - stated_offset) < timedelta(hours=1):
            continue
        if is_confirmed:
            # The files of others fit the stated zone, so this one is probably in another.
            zones[qmgr] = (timezone(offset), stated)
        elif qmgr not in dumped_remotely:
            # No other file confirms the stated zone, but the status may be from another hour.
            zones[qmgr] = (stated, timezone(offset))
    return zones
