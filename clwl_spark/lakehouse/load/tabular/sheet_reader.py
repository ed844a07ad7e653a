"""A program that writes each sheet of a workbook as CSV: `sheet_reader WORKBOOK FOLDER`.

It runs in its own process because calamine allocates the whole rectangle of a sheet. Two cells far
apart can take gigabytes, and Rust aborts the process when an allocation fails.

The CSV identifies the sheet in table `loads`. If its spelling changed, sheets would load again.
"""

import csv
import json
import sys
from contextlib import suppress
from pathlib import Path

from python_calamine import CalamineError, CalamineWorkbook

from clwl_spark.mq.text import limits

_EXACT = 2**53


def _cell_text(value: object) -> str:
    """Return a spreadsheet cell as text on one line; whole numbers get no decimals."""
    if isinstance(value, float) and value.is_integer():
        # The exponent marks a number that has lost digits, so that it is rejected.
        return str(int(value)) if abs(value) < _EXACT else f"{value:e}"
    # Without line breaks, a line number is the number of the row.
    return " ".join(str(value).splitlines())


def _write_sheets(workbook: Path, folder: Path) -> list[str]:
    """Write a workbook's sheets as CSV files named 0, 1, ... and return the sheets' names."""
    with workbook.open("rb") as file:
        book = CalamineWorkbook.from_filelike(file)
    for number in range(len(book.sheet_names)):
        sheet = book.get_sheet_by_index(number)
        with (folder / str(number)).open("w", encoding="utf-8", newline="") as out:
            # A sheet without cells has no `start`, and gives an empty file.
            rows = sheet.iter_rows() if sheet.start else ()
            csv.writer(out, lineterminator="\n").writerows(map(_cell_text, row) for row in rows)
    return book.sheet_names


def main() -> None:
    """Print the sheets' names as JSON, or exit with the reason why the workbook is unreadable."""
    with suppress(ImportError, ValueError, OSError):  # Not every platform has these limits.
        import resource  # noqa: PLC0415

        resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
        resource.setrlimit(resource.RLIMIT_CPU, (limits.WORKBOOK_SECONDS,) * 2)
        resource.setrlimit(resource.RLIMIT_AS, (limits.WORKBOOK_MEMORY,) * 2)
    workbook, folder = map(Path, sys.argv[1:])
    try:
        json.dump(_write_sheets(workbook, folder), sys.stdout)
    except CalamineError as error:
        sys.exit(str(error))


if __name__ == "__main__":
    main()
