"""Limits on input files. docs/reference/limits.md lists them, and a test compares the two."""

from mmap import mmap
from typing import Final

from clwl_spark.errors import InputError

LINE_BYTES: Final = 256 << 20
"""One line of any file. A REST response or a JSON array is often a single line."""
DUMP_BYTES: Final = 512 << 20
"""One file for `clwl ingest`, which is parsed in memory."""
DUMP_LINES: Final = 10_000_000
HANDWRITTEN_BYTES: Final = 16 << 20
"""One file of gates, assertions or column mappings."""
TOML_BYTES: Final = 1 << 20
NESTING: Final = 50
"""Levels of lists and mappings in JSON, YAML and TOML."""
TOO_DEEP: Final = f"nested deeper than the limit of {NESTING} levels"
YAML_VALUES: Final = 200_000
"""Values of a YAML document after its aliases are expanded."""

EXPANDED_BYTES: Final = 32 << 30
"""Everything that one archive or compressed file expands to."""
EXPANSION_RATIO: Final = 200
EXPANSION_FREE_BYTES: Final = 512 << 20
"""The ratio applies only above this size, because small files can compress very well."""
ARCHIVE_MEMBERS: Final = 50_000
ARCHIVE_NESTING: Final = 4
"""Containers within containers. A .tar.gz counts as two."""

SERIES_LINE_PUTS: Final = 1_000_000
SERIES_TOTAL_PUTS: Final = 100_000_000
"""Puts from all series lines of one load."""
JSON_RECORD_BYTES: Final = 32 << 20
"""One put in a JSON file. The list around it may be any size."""
JSON_FIELDS: Final = 256
"""Distinct field names that are kept from one JSON file of puts."""
REJECTED_ROWS: Final = 1_000_000
"""Rejected rows of one table of puts."""
WORKBOOK_MEMORY: Final = 2 << 30
WORKBOOK_SECONDS: Final = 120
"""Memory in bytes and CPU time of the process that reads one workbook."""

LOG_ENTRY_BYTES: Final = 8_000
"""The part of one error log entry that is read."""
EXPORT_BYTES: Final = 64 << 20
"""The part of a log tool's export that is unwrapped and put in order at one time."""
EVIDENCE_GROUPS: Final = 100_000
"""Different events in error logs, and different destinations of browsed messages."""
LISTED_DAMAGE: Final = 100
"""Damaged entries that a diagnosis lists. It counts all of them."""

_STRIDE: Final = 8 << 20


class LimitError(InputError):
    """A file exceeds one of the limits."""


def format_limit(size: int) -> str:
    """Format a size in GiB or MiB if it is a whole number of them, else in bytes."""
    for shift, unit in ((30, "GiB"), (20, "MiB")):
        if size and size % (1 << shift) == 0:
            return f"{size >> shift} {unit}"
    return f"{size:,} bytes"


def check_line_length(data: bytes | bytearray | mmap, name: str) -> None:
    """Raise `LimitError` if a file has a line over `LINE_BYTES` long, using only a few searches."""
    start = 0
    while len(data) - start > LINE_BYTES:
        stop = start + LINE_BYTES + 1
        end = data.rfind(b"\n", start, stop)
        if end < 0:
            end = data.rfind(b"\r", start, stop)
        if end < 0:
            offsets = range(0, start, _STRIDE)
            line = 1 + sum(data[at : min(at + _STRIDE, start)].count(b"\n") for at in offsets)
            raise LimitError(
                f"{name}:{line}: the line is longer than the limit of {format_limit(LINE_BYTES)}; "
                "check that this is the right file, or split the line"
            )
        start = end + 1
