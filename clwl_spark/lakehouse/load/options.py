"""Parse and check the options of a load: its period and its time zone."""

from datetime import UTC, tzinfo

from clwl_spark.errors import UsageError
from clwl_spark.lakehouse.load.loaded.contents import TimeBounds
from clwl_spark.mq.text.encoding import check_encoding_name
from clwl_spark.settings import parse_time_zone
from clwl_spark.tables.puts.cells import ReadOptions
from clwl_spark.tables.puts.timestamps import check_time_format
from clwl_spark.time_options import TimeOption, parse_since_until


def parse_time_bounds(
    since: TimeOption | None, until: TimeOption | None, zone: tzinfo = UTC
) -> TimeBounds:
    """Parse --since and --until; raise `UsageError` if one is invalid or the period is empty."""
    bounds = TimeBounds(*parse_since_until(since, until, zone))
    if bounds.since is not None and bounds.until is not None and bounds.until <= bounds.since:
        raise UsageError("--until must be later than --since")
    return bounds


def parse_read_options(
    observer: str | None,
    time_zone: str | None,
    time_format: str | None,
    encoding: str | None = None,
) -> ReadOptions:
    """Build the file reading options from the options of a load, or raise."""
    if time_format is not None:
        check_time_format(time_format)
    check_encoding_name(encoding)
    return ReadOptions(observer, parse_time_zone(time_zone), time_format, encoding)
