"""The members of a uniform cluster that the user names, and the entry point for its files."""

from collections.abc import Mapping, Sequence

from clwl_spark.errors import UsageError
from clwl_spark.mq.read import values
from clwl_spark.mq.read.records import StatementError
from clwl_spark.mq.read.texts import FileReading


def parse_members(arguments: Sequence[str]) -> dict[str, str]:
    """Parse --member values (`QM1,QM2`, `QM3=host(1414)`) into queue manager -> CONNAME or ''."""
    members = {}
    for argument in arguments:
        names, _, conname = argument.partition("=")
        for name in [names] if conname else names.split(","):
            try:
                members[values.check_name("", "qmgr", name.strip())] = conname.strip()
            except StatementError:
                raise UsageError(
                    f"--member '{argument}' is not a valid queue manager name; specify it as QM3 "
                    "or 'QM3=host(1414)'"
                ) from None
    return members


def apply_to_members(
    readings: Sequence[FileReading], observer: str | None, members: Mapping[str, str]
) -> tuple[list[FileReading], list[str]]:
    """Read the scripts of a uniform cluster again, once for each member that runs them.

    `members` are those that the user named, as `parse_members` returns them. Return all readings,
    and notes on what was applied to whom and what was assumed.
    """
    if not members and not any(reading.ini for reading in readings):
        return [*readings], []
    # Most estates have no uniform cluster, and never load its reader.
    from clwl_spark.mq.read.uniform_files import read_for_members  # noqa: PLC0415

    return read_for_members(readings, observer, members)
