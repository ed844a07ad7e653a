"""Find the dumps in a file by the comments that dmpmqcfg writes before and after each."""

import re
from collections.abc import Iterator
from typing import Final, NamedTuple

_HEADER: Final = re.compile(
    r"Script generated on\s++(\d{4}-\d\d-\d\d)\s++at\s++(\d\d)[.:](\d\d)[.:](\d\d)"
)
_QMGR: Final = re.compile(r"Queue manager name:[ \t]*+([\w./%]++)[ \t\r]*+\n")
_FOOTER: Final = "Script ended on"
_INQUIRIES: Final = re.compile(r"Inquiry commands (?:issued|completed):\s*+(\d+)")
_UNFINISHED_LINE: Final = re.compile(r"(?:\s\+|[A-Za-z]\([^()]*+)$")


class Dump(NamedTuple):
    """One run of dmpmqcfg.

    Attributes:
        generated: its local time, in ISO 8601. It may be invalid.
        has_unanswered: the footer counts more inquiries than were completed.
    """

    generated: str
    qmgrs: tuple[str, ...]
    has_footer: bool
    has_unanswered: bool
    text: str


def find_dumps(text: str) -> Iterator[Dump]:
    """Yield each dump of a file. It ends where the next one starts."""
    headers = list(_HEADER.finditer(text))
    ends = [*(header.start() for header in headers[1:]), len(text)]
    for header, end in zip(headers, ends, strict=False):
        dump = text[header.start() : end]
        day, *time = header.groups()
        body, footer, counts = dump.partition(_FOOTER)
        yield Dump(
            generated=f"{day}T{':'.join(time)}",
            qmgrs=tuple(_QMGR.findall(body)),
            has_footer=bool(footer),
            has_unanswered=len(set(_INQUIRIES.findall(counts))) > 1,
            text=dump,
        )


def ends_within_command(text: str) -> bool:
    """Return whether the last line of some MQSC is continued, or has an open parenthesis."""
    last_line = text.rstrip().rpartition("\n")[2].strip()
    return not last_line.startswith("*") and bool(_UNFINISHED_LINE.search(last_line))
