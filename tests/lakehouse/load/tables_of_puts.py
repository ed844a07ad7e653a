"""Helpers for tests that read a table of puts without a lake."""

from zoneinfo import ZoneInfo

from lakehouse.load.loading_laws import FILE, NOTHING

from clwl_spark.lakehouse.load.loaded.contents import LoadedContents
from clwl_spark.lakehouse.load.model import FileOptions
from clwl_spark.lakehouse.load.read.file_reading import read_new_content
from clwl_spark.tables.puts.cells import ReadOptions

AT = "2026-09-14T08:00:00Z"


def table(text, *, after=None, fields=None, zone="UTC", **reading):
    """Read a file. `after` is an earlier result for a file that has grown since."""
    known = LoadedContents({after.size: frozenset([after.part.content])}) if after else NOTHING
    options = FileOptions(fields or {}, ReadOptions(zone=zone and ZoneInfo(zone), **reading))
    return read_new_content(
        text.encode() if isinstance(text, str) else text, 0, FILE, known, options
    )


def column(file, name):
    return file.rows["messages"][name].to_pylist() if file.rows else []


def rejected(file):
    return [x.line for x in file.rejects]
