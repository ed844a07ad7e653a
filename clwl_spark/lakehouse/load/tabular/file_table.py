"""The table that the readers of CSV, JSON and typed files return, and their rejects and errors."""

from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Final

import numpy as np
import pyarrow as pa

from clwl_spark.errors import InputError
from clwl_spark.lakehouse.load.spool import Longs
from clwl_spark.mq.read.records import MAX_REJECT_TEXT
from clwl_spark.mq.text import limits
from clwl_spark.mq.text.lists import other_than
from clwl_spark.mq.traffic.read import RejectedRecord

LINES: Final = "\0line"
"""The field with each row's line number. Without it, rows are numbered from `first_line`."""


class UnreadableFileError(InputError):
    """A file that cannot be used at all. It is not recorded as loaded, so it can be tried again.

    Attributes:
        line: where the problem shows; 0 = in no particular line.
    """

    def __init__(self, reason: str, line: int = 0) -> None:
        super().__init__(reason)
        self.line = line


class TableLimitError(UnreadableFileError):
    """A table exceeds a limit, which ends the whole load. The caller adds the file's name."""


@dataclass(frozen=True, slots=True)
class LoadReject:
    """A rejected record, as `load_rejects` stores it. Its text may be sensitive, so it has none.

    Attributes:
        hash: the result of `hash_of_record`; '' if the whole file is rejected.
    """

    file: str
    line: int
    hash: str
    reason: str

    @property
    def place(self) -> str:
        """Its file and line. Line 0 stands for the whole file."""
        return f"{self.file}:{self.line}" if self.line else self.file


def replace_surrogates(text: str) -> str:
    """Replace the lone surrogates that JSON allows and UTF-8 does not."""
    return text.encode(errors="replace").decode()


@dataclass(slots=True)
class FileTable:
    """The cells of a file, with a column per field.

    Attributes:
        first_line: the line of its first row; 1 where rows have no lines.
        refused: the rejected records, which are not in `rows`.
        warnings: (line, message) about how it was read.
        cut_line: the first line of a multi-line record that the file ends within; 0 = none.
        earlier: for a file that grew, reads the rows that were loaded before.
        is_untyped: its format has no types, so that all cells are text.
    """

    rows: pa.Table
    first_line: int = 1
    refused: list[RejectedRecord] = field(default_factory=list)
    warnings: list[tuple[int, str]] = field(default_factory=list)
    cut_line: int = 0
    earlier: Callable[[], pa.Table] | None = None
    is_untyped: bool = False

    @property
    def fields(self) -> list[str]:
        """The input file's column names, without the added column of line numbers."""
        return other_than(self.rows.column_names, LINES)

    def lines(self, rows: slice) -> Longs:
        """Return the line numbers in the input file of a range of rows."""
        if LINES not in self.rows.column_names:
            return np.arange(rows.start, rows.stop) + self.first_line
        lines: Longs = self.rows[LINES][rows].to_numpy()
        return lines

    def reject(self, line: int, text: str, reason: str) -> None:
        """Record a line of the input file as rejected, with its text and the reason.

        Raises:
            TableLimitError: too many are rejected, which suggests a fault of the whole file.
        """
        if len(self.refused) == limits.REJECTED_ROWS:
            first = self.refused[0]
            raise TableLimitError(
                f"the file exceeds the limit of {limits.REJECTED_ROWS:,} rejected rows, so it was "
                f"not loaded. Correct the file. The first error is: {first.reason}",
                first.line,
            )
        self.refused.append(RejectedRecord(line, text[:MAX_REJECT_TEXT], reason))
