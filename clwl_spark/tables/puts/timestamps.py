"""Parse timestamps in the formats that tools and spreadsheets write, a column at a time.

ISO 8601 is a single cast. Other text is split into date, time of day and zone. The time is
computed on arrays. A file has few distinct dates and zones, so each is parsed once in Python.

A "serial" is Excel's number of days since 1900, such as 46279.5 for a noon. An "epoch" is a number
of seconds, or of a finer unit, since 1970. "Wall-clock" microseconds are a local time that is
counted as if it were UTC. An "order" is one of 'dmy', 'mdy' and 'ymd'.
"""

import re
from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from datetime import UTC, date, datetime, time, timedelta, timezone, tzinfo
from functools import cached_property, lru_cache
from typing import Final
from zoneinfo import ZoneInfo, ZoneInfoNotFoundError

import pandas as pd
import pyarrow as pa
import pyarrow.compute as pc
from dateutil import parser

from clwl_spark.errors import InputError, UsageError
from clwl_spark.rows import group_by
from clwl_spark.tables.cells import convert_cells
from clwl_spark.tables.puts.values import (
    cells_as_text,
    cells_matching,
    clean_cells,
    first_with_values,
)
from clwl_spark.tables.timestamps import DAY, HOUR, MINUTE, SECOND

NUMERIC_DATE: Final = r"^\D*(?P<date>\d{1,2}[./-]\d{1,2}[./-](?:\d{4}|\d\d))(?:\D|$)"
"""Finds a date whose order of day, month and year has to be decided. Arrow runs it too."""
_NUMERIC: Final = re.compile(r"(\d{1,2})[./-](\d{1,2})[./-](\d{4}|\d\d)", re.ASCII)
_YEAR_FIRST: Final = re.compile(r"(\d{4})[./-](\d\d?)[./-](\d\d?)|(\d{4})(\d\d)(\d\d)", re.ASCII)
_WEEKDAY: Final = re.compile(r"^(?:mon|tue|wed|thu|fri|sat|sun)[a-z]*[ ,.]*", re.IGNORECASE)
_MONTH_NAME: Final = re.compile("jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec", re.IGNORECASE)
_LONGEST: Final = 40
_ORDERS: Final = ("dmy", "mdy", "ymd")
_FIRST_DEFAULT: Final = datetime.combine(date(2001, 1, 1), time())
_SECOND_DEFAULT: Final = datetime.combine(date(2003, 3, 3), time())
_PIVOT: Final = 69
"""Two-digit years from here on are 19xx, as in strptime."""

_OFFSET: Final = re.compile(
    r"(?:UTC?|GMT)? ?(?P<sign>[+-])(?P<hours>[01]?\d)(?::?(?P<minutes>[0-5]\d))?"
    r"(?: ?(?:[A-Z]{3,5}|\(.*\)|\[.*\]))?",
    re.ASCII,
)
_ABBREVIATIONS: Final = {
    "Z": 0, "UT": 0, "UTC": 0, "GMT": 0, "WET": 0, "WEST": 1, "CET": 1, "CEST": 2, "EET": 2,
    "EEST": 3, "EST": -5, "EDT": -4, "MST": -7, "MDT": -6, "PDT": -7, "JST": 9,
}  # fmt: skip
"""Hours east of UTC. CST, IST, BST and others name several zones, so they need --time-zone."""


class DateOrderError(InputError):
    """The order of day and month cannot be decided.

    Attributes:
        example: a date that shows the problem.
    """

    def __init__(self, problem: str, example: str) -> None:
        super().__init__(problem)
        self.example = example


def detect_date_order(dates: Sequence[str]) -> str:
    """Decide from all numeric dates of a file whether they are 'dmy', 'mdy' or 'ymd'.

    Dates with dots are day first unless they show otherwise. Dates that are invalid in every
    order do not count.

    Raises:
        DateOrderError: several orders fit and disagree, or none fits all dates.
    """
    valid = list(filter(_is_date_in_some_order, dates))
    orders = [order for order in _ORDERS if not _first_invalid(valid, order)]
    all_have_dots = all("." in text for text in valid)
    if all_have_dots and (not orders or "dmy" in orders):
        return "dmy"
    if not orders:
        example = _first_invalid(valid, "dmy")
        other = _first_invalid(valid, "mdy")
        problem = f"dates {example!r} and {other!r} do not have the same order of day and month"
        advice = _suggest_time_formats(example, ("dmy", "mdy"))
        raise DateOrderError(f"{problem}: {advice}", example)
    for example in valid:
        if len({_parse_numeric_date(example, order) for order in orders}) > 1:
            advice = _suggest_time_formats(example, orders)
            raise DateOrderError(f"date {example!r} is ambiguous: {advice}", example)
    return orders[0]


def _is_date_in_some_order(text: str) -> bool:
    return any(_parse_numeric_date(text, order) for order in _ORDERS)


def _first_invalid(dates: Iterable[str], order: str) -> str:
    """Return the first date that cannot be read in an order; '' if all can."""
    return next((text for text in dates if not _parse_numeric_date(text, order)), "")


def _suggest_time_formats(example: str, orders: Iterable[str]) -> str:
    separator = example.lstrip("0123456789")[0]
    year = "%Y" if example[-4:].isdigit() else "%y"
    codes = {"d": "%d", "m": "%m", "y": year}
    formats = [separator.join(codes[letter] for letter in order) for order in orders]
    return "use " + " or ".join(f"--time-format {time_format}" for time_format in formats)


def _parse_numeric_date(text: str, order: str) -> date | None:
    """Parse a date such as 14/09/26 in the order 'dmy', 'mdy' or 'ymd'; None if it is invalid."""
    match = _NUMERIC.fullmatch(text)
    if match is None:
        return None
    parts = dict(zip(order, match.groups(), strict=True))
    # In the order 'ymd', the year is the first number, which may have just one digit.
    if len(parts["y"]) == 1:
        return None
    year = int(parts["y"])
    if len(parts["y"]) == len("YY"):
        year += 1900 if year >= _PIVOT else 2000
    return _date_or_none(year, int(parts["m"]), int(parts["d"]))


def _date_or_none(year: int, month: int, day: int) -> date | None:
    try:
        return date(year, month, day)
    except ValueError:
        return None


@lru_cache(maxsize=4096)
def parse_date(text: str, order: str) -> date | None:
    """Parse a date, reading a numeric one in the given order. None = invalid or incomplete."""
    text = _WEEKDAY.sub("", text.strip(" ,"))
    year_first = _YEAR_FIRST.fullmatch(text)
    if year_first:
        year, month, day = (int(digits) for digits in year_first.groups() if digits)
        return _date_or_none(year, month, day)
    if len(text) > _LONGEST or not _MONTH_NAME.search(text):
        return _parse_numeric_date(text, order)
    return _parse_with_month_name(text)


def _parse_with_month_name(text: str) -> date | None:
    """Parse a date such as 14 Sep 2026; None if it lacks a part, or has a time or a zone."""
    # dateutil fills in what is missing from the default, so two defaults expose a partial date.
    try:
        first = parser.parse(text, default=_FIRST_DEFAULT, tzinfos=_any_zone)
        second = parser.parse(text, default=_SECOND_DEFAULT, tzinfos=_any_zone)
    except (ValueError, ArithmeticError):
        return None
    # It also accepts a time or a zone, which must not be dropped here.
    is_only_a_date = first == second and first.timetz() == time()
    return first.date() if is_only_a_date else None


def _any_zone(name: str | None, offset: int | None) -> tzinfo | None:
    """Make dateutil return a zone for any name or offset, so that its presence can be detected."""
    return None if name is None and offset is None else UTC


def parse_zone_suffix(suffix: str, default: ZoneInfo | None) -> tzinfo | None:
    """Parse a timestamp's zone offset or name; return `default` if empty, None if unknown."""
    if not suffix:
        return default
    match = _OFFSET.fullmatch(suffix)
    if match:
        offset = timedelta(hours=int(match["hours"]), minutes=int(match["minutes"] or 0))
        return timezone(-offset if match["sign"] == "-" else offset)

    name = suffix.strip("()[]")
    return _zone_by_abbreviation(name.upper(), default) or _zone_by_name(name)


def _zone_by_abbreviation(abbreviation: str, user_zone: ZoneInfo | None) -> tzinfo | None:
    """Return the fixed offset that an abbreviation such as CEST means; None if it is unknown."""
    if user_zone:  # The user's zone decides what its abbreviations for winter and summer mean.
        for month in (1, 7):
            season = datetime(2026, month, 15, tzinfo=user_zone)
            if season.tzname() == abbreviation:
                return timezone(season.utcoffset() or timedelta())
    if abbreviation in _ABBREVIATIONS:
        return timezone(timedelta(hours=_ABBREVIATIONS[abbreviation]))
    return None


def _zone_by_name(name: str) -> ZoneInfo | None:
    """Return the zone with a name such as Europe/Paris; None if there is none."""
    if re.fullmatch(r"[A-Z][a-z]+(?:/\w+){1,2}", name, re.ASCII):
        with suppress(ZoneInfoNotFoundError, ValueError, OSError):
            return ZoneInfo(name)
    return None


EPOCH_FORMAT: Final = "epoch"
_UTC: Final = pa.timestamp("us", tz="UTC")
_LOCAL: Final = pa.timestamp("us")
_GMT: Final = ZoneInfo("UTC")

_TIME: Final = (
    r"(?P<hour>[01]?\d|2[0-3])[:.](?P<minute>[0-5]\d)"
    r"(?:[:.](?P<second>[0-5]\d|60)(?:[.,:](?P<fraction>\d+))?)?"
    r"(?: ?(?P<half>[AaPp])\.?[Mm]\b\.?)? ?(?P<zone>[A-Za-z+(\[-].*?)?"
)
_PARTS: Final = rf"^(?P<date>.{{6,}}?)(?:(?:[Tt]|[ ,_:@-]+| at ){_TIME}(?P<year> \d{{4}})?)?$"
TIME_OF_DAY: Final = rf"^(?:{_TIME}|\d{{1,8}}|[01]\d{{8}}|2[0-3]\d{{7}})$"
"""A cell that needs the date from another column."""
SERIAL: Final = r"^(?:3[7-9]|4\d|5[0-4])\d{3}(?:[.,]\d+)?$"
"""Excel's days since 1900, for the years 2001 to 2050."""
DAY_FRACTION: Final = r"^0(?:[.,]\d+)?$"
"""Excel's time of day."""
_SAMPLE: Final = 100
_SERIAL_OF_1970: Final = 25_569
DATE_AND_TIME: Final = r"\d.{4,}[T ,_:@-]\d\d?[:.]?\d\d(?:\D|\d\d|$)|^\d{9}|^[345]\d{4}[.,]\d"
"""Roughly, a cell that has both."""
_COMPACT: Final = (
    (r"^(\d{8}|\d{4}-\d\d-\d\d)[T _-](\d\d)(\d\d)(\d\d)[.,]?(\d*)", r"\1 \2:\3:\4.\50"),
    (r"^(20\d\d[01]\d[0-3]\d)(\d\d)(\d\d)(\d\d)[.,]?(\d*)", r"\1 \2:\3:\4.\50"),
    (r"^(20\d\d[01]\d[0-3]\d)T?(\d\d)(\d\d)($|[ Z+-])", r"\1 \2:\3\4"),
)
_NUMBER: Final = r"^(?P<whole>\d{9,19})(?:[.,](?P<fraction>\d+))?$"
_LIKE_A_DATE: Final = r"^(?:19|20)?\d\d(?:0[1-9]|1[0-2])(?:0[1-9]|[12]\d|3[01])"
_USUAL_SECONDS: Final = (631_152_000, 2_000_000_000)
"""1990 to 2033. Outside of these, digits that could also be a date are not taken for an epoch."""
_LAST_SECOND: Final = 4_102_444_800
_DIRECTIVES: Final = {"d": "%d", "m": "%[mbB]", "y": "%[Yy]"}


def check_time_format(time_format: str) -> None:
    """Raise `UsageError` unless --time-format is `epoch` or a strptime format with a full date."""
    is_valid = all(re.search(directive, time_format) for directive in _DIRECTIVES.values())
    try:
        pd.to_datetime(["0"], format=time_format, errors="coerce")
    except (ValueError, re.error):
        is_valid = False
    if not is_valid and time_format != EPOCH_FORMAT:
        raise UsageError(
            f"--time-format {time_format!r} is not valid: use a strptime format with day, month "
            f"and year, such as '%d/%m/%Y %H:%M:%S', or '{EPOCH_FORMAT}'"
        )


@dataclass(frozen=True)
class TimestampReader:
    """Reads the timestamps of one file, with the same decisions for every slice of it.

    Attributes:
        zone: of timestamps that have none; None = those are invalid.
        time_format: tried first; it also sets the order of day and month for other cells.
        all_dates: returns the file's whole column that has the dates.
        all_times: returns its whole column of times.
        is_mqmd: the columns are named PutDate and PutTime.
    """

    zone: ZoneInfo | None
    time_format: str | None
    all_dates: Callable[[], Iterable[pa.Array]]
    all_times: Callable[[], Iterable[pa.Array]]
    is_mqmd: bool = False

    def read(self, times: pa.Array, dates: pa.Array | None = None) -> pa.Array:
        """Parse cells to UTC timestamps, null where invalid. `dates` completes times of day.

        Raises:
            DateOrderError: the order of day and month is ambiguous.
        """
        if pa.types.is_timestamp(times.type) and times.type.tz is not None:
            return _cast_to_utc(times)
        if pa.types.is_timestamp(times.type) or pa.types.is_date(times.type):
            return _local_to_utc(_cast_to_utc(times).view(pa.int64()), self.zone)

        # Try a single cast first, which is the fastest and fits ISO 8601.
        texts = cells_as_text(times)
        may_be_iso = dates is None and self.time_format is None
        parsed = self._cast_iso(texts) if may_be_iso else None
        if parsed is not None:
            return parsed
        texts = _single_spaced(texts)
        if dates is None:
            return self._parse_any_format(texts, texts)
        return self._parse_with_dates(texts, dates)

    def _parse_with_dates(self, times: pa.Array, dates: pa.Array) -> pa.Array:
        """Parse timestamps whose date and time of day are in separate columns.

        A cell of `times` that has its own date is parsed as it is.
        """
        # A date field that was exported from a timestamp can end in a midnight, which is dropped.
        midnight = r"[T ]00:00(:00(\.0+)?)?Z?$"
        days = pc.replace_substring_regex(_single_spaced(dates), midnight, "")
        needs_date = cells_matching(times, TIME_OF_DAY)
        if self.is_serial:
            # Excel's day 46279 and its time 0.5 together are the serial number 46279.5.
            is_fraction = pc.and_(cells_matching(days, SERIAL), cells_matching(times, DAY_FRACTION))
            serials = pc.binary_join_element_wise(days, pc.utf8_slice_codeunits(times, 1), "")
            times = pc.if_else(is_fraction, serials, times)
            needs_date = pc.and_not(needs_date, is_fraction)
            calendar_days = _serial_micros(days).view(_LOCAL).cast(pa.date32())
            days = pc.coalesce(cells_as_text(calendar_days), days)

        def after_date(times_of_day: pa.Array) -> pa.Array:
            joined = pc.binary_join_element_wise(days, times_of_day, " ")
            return pc.if_else(needs_date, joined, times)

        # --time-format needs the times as written. The other formats need colons in them.
        return self._parse_any_format(after_date(times), after_date(self._with_colons(times)))

    def later_readings(self, times: pa.Array, dates: pa.Array | None, read: pa.Array) -> pa.Array:
        """Return the second possible UTC time of each cell in a repeated hour, and else null.

        When the clocks go back, an hour of local time occurs twice, and the method `read` chooses
        the first. The argument `read` is that method's result for these cells.
        """
        if self.zone is None or self.zone.key == "UTC":
            return pa.nulls(len(read), _UTC)
        local = pc.local_timestamp(read.cast(pa.timestamp("us", self.zone.key)))
        later = pc.assume_timezone(local, self.zone.key, ambiguous="latest", nonexistent="latest")
        later = later.cast(_UTC)
        is_repeated = pc.greater(later, read)
        if is_repeated.true_count:
            # Only a cell without its own offset is ambiguous. Those are the cells that cannot be
            # read when there is no default zone.
            is_local = replace(self, zone=None).read(times, dates).is_null()
            is_repeated = pc.and_(is_repeated, is_local)
        return pc.if_else(is_repeated, later, None)

    @property
    def is_gmt(self) -> bool:
        """Whether the file's times are MQMD's PutTime (HHMMSSTH), which IBM defines as GMT."""
        return self.is_mqmd and self.time_format is None and self._time_width == len("HHMMSSTH")

    @cached_property
    def is_serial(self) -> bool:
        """Whether most of the file's first dates are Excel's serial day numbers."""
        first_cells = first_with_values(self.all_dates())
        if pa.types.is_temporal(first_cells.type):
            return False
        sample = clean_cells(cells_as_text(first_cells[:_SAMPLE])).drop_null()
        return bool(2 * cells_matching(sample, SERIAL).true_count > len(sample))

    def _cast_iso(self, texts: pa.Array) -> pa.Array | None:
        """Cast ISO 8601 strings to UTC timestamps in one step; None if any is not ISO 8601."""
        # Arrow casts times with an offset only to `_UTC`, and times without one only to `_LOCAL`.
        for arrow_type in (_UTC, _LOCAL):
            try:
                texts[:16].cast(arrow_type)  # A failing cast is slow, so try a few cells first.
                micros = texts.cast(arrow_type).view(pa.int64())
            except pa.ArrowInvalid:
                continue
            return (
                _valid_timestamps(micros)
                if arrow_type == _UTC
                else _local_to_utc(micros, self.zone)
            )
        return None

    def _parse_any_format(self, written: pa.Array, texts: pa.Array) -> pa.Array:
        """Parse timestamps to UTC with --time-format, then try each known format on the rest.

        Args:
            written: the cells as the user's format describes them.
            texts: the same, but with colons in the times that are only digits.
        """
        parsed = pa.nulls(len(texts), _UTC)
        if self.time_format == EPOCH_FORMAT:
            parsed = _parse_epoch(texts, is_certain=True)
        elif self.time_format:
            parsed = self._parse_with_format(written, self.time_format)
        parsers = (
            self._parse_date_time_zone,
            self._parse_compact,
            _parse_epoch,
            self._parse_excel_serial,
        )
        for parse in parsers:
            pending = pc.and_(parsed.is_null(), texts.is_valid())
            if pending.true_count:
                parsed = pc.replace_with_mask(parsed, pending, parse(texts.filter(pending)))
        return parsed

    def _parse_with_format(self, texts: pa.Array, time_format: str) -> pa.Array:
        """Parse cells with a strptime format to UTC; null where they do not match."""
        cells = texts.to_numpy(zero_copy_only=False)
        # pandas reads 'now' and 'today' whatever the format is.
        has_digit = cells_matching(texts, r"\d").to_numpy(zero_copy_only=False)
        cells[~has_digit] = None
        parsed = pd.to_datetime(cells, format=time_format, errors="coerce", utc=True)
        micros = _cast_to_utc(pa.array(parsed)).view(pa.int64())
        # If the format has a zone, the result is already in UTC. Otherwise it is a wall-clock time.
        has_zone = re.search("%[zZ]|Z|UTC|GMT", time_format)
        return _local_to_utc(micros, _GMT if has_zone else self.zone)

    def _parse_excel_serial(self, texts: pa.Array) -> pa.Array:
        """Parse Excel's serial dates; all null unless most of the file's dates are such numbers."""
        # If the file's dates are not serials, pass no zone, which makes every result null.
        return _local_to_utc(_serial_micros(texts), self.zone if self.is_serial else None)

    def _parse_compact(self, texts: pa.Array) -> pa.Array:
        """Parse timestamps without separators, such as 20260914T080000; null for all others.

        The separators are inserted, and the result is parsed like any other timestamp.
        """
        with_separators = texts
        # This quick test saves the replacements if no cell starts like a compact timestamp.
        may_have_some = cells_matching(texts, r"^20|^\d{8}\D").true_count
        if may_have_some:
            for pattern, replacement in _COMPACT:
                with_separators = pc.replace_substring_regex(with_separators, pattern, replacement)
        only_changed = pc.if_else(pc.equal(with_separators, texts), None, with_separators)
        return self._parse_date_time_zone(only_changed)

    def _parse_date_time_zone(self, texts: pa.Array) -> pa.Array:
        """Parse texts of a date with an optional time and zone to UTC; null where invalid."""
        # A plain number is left to the parsers for epochs, compact times and serials.
        is_number = cells_matching(texts, r"^\d+([.,]\d+)?$")
        groups = pc.extract_regex(pc.if_else(is_number, None, texts), _PARTS)
        parts = dict(zip((group.name for group in groups.type), groups.flatten(), strict=True))
        # The year can follow the time, as in Mon Sep 14 08:00:00 2026.
        encoded = pc.binary_join_element_wise(parts["date"], parts["year"], "").dictionary_encode()
        dates = [
            parse_date(text, self._date_order_for(text)) for text in encoded.dictionary.to_pylist()
        ]
        days = pa.array(dates, pa.date32()).view(pa.int32()).cast(pa.int64()).take(encoded.indices)
        local = pc.add(pc.multiply(days, DAY), _time_of_day(parts))
        return self._to_utc_by_suffix(local, parts["zone"])

    def _to_utc_by_suffix(self, local: pa.Array, suffixes: pa.Array) -> pa.Array:
        encoded = suffixes.dictionary_encode()
        zones = [parse_zone_suffix(suffix, self.zone) for suffix in encoded.dictionary.to_pylist()]

        # Fixed offsets are subtracted together. Each zone with rules then needs its own pass.
        offsets = [zone.utcoffset(None) if isinstance(zone, timezone) else None for zone in zones]
        offset_micros = pa.array(offsets, pa.duration("us")).view(pa.int64()).take(encoded.indices)
        in_utc = _valid_timestamps(pc.subtract(local, offset_micros))
        for named_zone in {zone for zone in zones if isinstance(zone, ZoneInfo)}:
            is_in_zone = pa.array([zone is named_zone for zone in zones]).take(encoded.indices)
            in_utc = pc.if_else(is_in_zone, _local_to_utc(local, named_zone), in_utc)
        return in_utc

    def _date_order_for(self, text: str) -> str:
        match = re.match(NUMERIC_DATE, text, re.ASCII)
        # The order does not matter for a date with a month's name, or with a four-digit year first.
        if not match:
            return "dmy"
        if self.time_format not in (None, EPOCH_FORMAT):
            return _date_order_in_format(str(self.time_format))
        # Dates with dots are decided separately, because they are day first by default.
        return self._dotted_order if "." in match["date"] else self._other_order

    @cached_property
    def _dates_by_dot(self) -> dict[bool, list[str]]:
        """The file's distinct dates whose order has to be decided, by whether they have a dot."""
        dates: dict[str, None] = {}
        for cells in self.all_dates():
            texts = clean_cells(cells_as_text(cells))
            (extracted,) = pc.extract_regex(texts, NUMERIC_DATE).flatten()
            dates |= dict.fromkeys(extracted.drop_null().unique().to_pylist())
        return group_by(dates, lambda text: "." in text)

    @cached_property
    def _dotted_order(self) -> str:
        return detect_date_order(self._dates_by_dot.get(True, []))

    @cached_property
    def _other_order(self) -> str:
        return detect_date_order(self._dates_by_dot.get(False, []))

    @cached_property
    def _time_width(self) -> int:
        """The full number of digits in the file's times of day that are only digits.

        A spreadsheet drops leading zeros, so 083000 becomes 83000. The longest value in the file
        shows how many digits to restore.
        """
        longest = 0
        for cells in self.all_times():
            texts = clean_cells(cells_as_text(cells))
            lengths = pc.utf8_length(texts.filter(cells_matching(texts, r"^\d{1,9}$")))
            longest = max(longest, pc.max(lengths).as_py() or 0)
        # Round up to a known layout: no such times, HHMM, HHMMSS, MQMD's HHMMSSTH, or HHMMSSfff.
        return next(width for width in (0, 4, 6, 8, 9) if width >= longest)

    def _with_colons(self, texts: pa.Array) -> pa.Array:
        """Rewrite times of day that are only digits as HH:MM:SS.fff; other cells are unchanged.

        For example, 83000 becomes 08:30:00.000 in a file whose times have six digits.
        """
        is_digits = cells_matching(texts, r"^\d{1,9}$")
        if not is_digits.true_count:
            return texts
        with_leading_zeros = pc.utf8_lpad(texts, self._time_width, "0")
        padded = pc.utf8_rpad(with_leading_zeros, len("HHMMSSfff"), "0")
        replacement = r"\1:\2:\3.\4" + ("Z" if self.is_gmt else "")
        spelled = pc.replace_substring_regex(padded, r"^(..)(..)(..)(.*)", replacement)
        return pc.if_else(is_digits, spelled, texts)


def _date_order_in_format(time_format: str) -> str:
    def position(letter: str) -> int:
        text_before, *_ = re.split(_DIRECTIVES[letter], time_format)
        return len(text_before)

    return "".join(sorted("dmy", key=position))


def _single_spaced(cells: pa.Array) -> pa.Array:
    texts = clean_cells(cells_as_text(cells))
    odd_spacing = "[ \t\u00a0\u202f]{2,}|[\t\u00a0\u202f]"
    if not cells_matching(texts, odd_spacing).true_count:
        return texts
    return pc.replace_substring_regex(texts, odd_spacing, " ")


def _digits_to_int(digits: pa.Array) -> pa.Array:
    return pc.utf8_lpad(digits, 1, "0").cast(pa.int64())


def _time_of_day(parts: dict[str, pa.Array]) -> pa.Array:
    """Convert parsed time fields to microseconds since midnight; null for an hour like 13 AM."""
    hour = _digits_to_int(parts["hour"])
    half = pc.utf8_upper(parts["half"])
    is_morning = pc.equal(half, "A")
    is_afternoon = pc.equal(half, "P")
    hour = pc.if_else(pc.and_(is_morning, pc.greater(hour, 12)), None, hour)
    hour = pc.if_else(pc.and_(is_morning, pc.equal(hour, 12)), 0, hour)
    hour = pc.if_else(pc.and_(is_afternoon, pc.less(hour, 12)), pc.add(hour, 12), hour)

    micros = pc.multiply(hour, HOUR)
    micros = pc.add(micros, pc.multiply(_digits_to_int(parts["minute"]), MINUTE))
    micros = pc.add(micros, pc.multiply(_digits_to_int(parts["second"]), SECOND))
    six_digits = pc.utf8_slice_codeunits(pc.utf8_rpad(parts["fraction"], 6, "0"), 0, 6)
    return pc.add(micros, _digits_to_int(six_digits))


def _parse_epoch(texts: pa.Array, *, is_certain: bool = False) -> pa.Array:
    """Parse epoch seconds, milliseconds, microseconds or nanoseconds, detected by their length.

    Unless the user has said that they are epochs (`is_certain`), a number must be in 1990 to 2033,
    or else be before 2100 and not look like a date such as 20260914080000.
    """
    micros = _epoch_micros(texts)
    if is_certain:
        return _valid_timestamps(micros)
    first_usual, last_usual = _USUAL_SECONDS
    is_usual = pc.and_(
        pc.greater_equal(micros, first_usual * SECOND), pc.less(micros, last_usual * SECOND)
    )
    is_in_range = pc.less(micros, _LAST_SECOND * SECOND)
    is_possible = pc.and_not(is_in_range, cells_matching(texts, _LIKE_A_DATE))
    return pc.if_else(pc.or_(is_usual, is_possible), micros, None).view(_UTC)


def _epoch_micros(texts: pa.Array) -> pa.Array:
    """Convert epochs in seconds, milliseconds, microseconds or nanoseconds to microseconds.

    The number of digits shows the unit: 9 to 11 are seconds, and each finer unit has three more.
    """
    whole, fraction = pc.extract_regex(texts, _NUMBER).flatten()
    # Leading zeros bring each to 11, 14, 17 or 20 digits, of which the first 11 are the seconds.
    length = pc.utf8_length(whole)
    full_length = pc.add(pc.multiply(pc.divide(length, 3), 3), 2)
    zeros = pa.array(["", "0", "00"]).take(pc.subtract(full_length, length))
    digits = pc.binary_join_element_wise(zeros, whole, fraction, "")
    first_17_digits = pc.utf8_slice_codeunits(pc.utf8_rpad(digits, 17, "0"), 0, 17)
    return first_17_digits.cast(pa.int64())


def _serial_micros(texts: pa.Array) -> pa.Array:
    """Convert Excel's serial dates to wall-clock microseconds, rounded to its precision of 1 ms."""
    serials = pc.if_else(cells_matching(texts, SERIAL), texts, None)
    serials = pc.replace_substring(serials, ",", ".")
    days = pc.subtract(serials.cast(pa.float64()), _SERIAL_OF_1970)
    milliseconds = pc.round(pc.multiply(days, DAY / 1_000)).cast(pa.int64())
    return pc.multiply(milliseconds, 1_000)


def _valid_timestamps(micros: pa.Array) -> pa.Array:
    """Return UTC microseconds as timestamps; null outside the years 1 to 9999."""
    return _cast_to_utc(micros.view(_UTC))


def _cast_to_utc(times: pa.Array) -> pa.Array:
    """Cast dates or timestamps to microseconds in UTC; null outside the years 1 to 9999."""
    converted, _ = convert_cells(times, _UTC)
    return converted


def _local_to_utc(micros: pa.Array, zone: ZoneInfo | None) -> pa.Array:
    """Convert wall-clock microseconds to UTC; null without a zone or outside the calendar.

    A time in the hour that daylight saving skips keeps its distance from the times before it. A
    time in the hour that repeats is taken as the first.
    """
    if zone is None:
        return pa.nulls(len(micros), _UTC)
    if zone.key == "UTC":
        return _valid_timestamps(micros)
    local = micros.view(_LOCAL)
    zoned = pc.assume_timezone(local, zone.key, ambiguous="earliest", nonexistent="earliest")
    # Arrow moves a skipped time to the last instant before the gap, so add back what it cut off.
    skipped_time = pc.subtract(local, pc.local_timestamp(zoned))
    return _cast_to_utc(pc.add(zoned.cast(_UTC), skipped_time))
