"""Find the dumps in a file by the comments that dmpmqcfg writes before and after each."""

import re
from collections.abc import Collection, Iterator
from typing import Final, NamedTuple

from clwl_spark.mq.text.matches import first_group

COLLECTED: Final = re.compile(r'"command":\s*+"[^"]*+",\s*+"time":\s*+"([^"]{20,35})"')
"""The time of a reply that `clwl collect` has saved."""
LAST_KNOWN: Final = "* Last known definitions, from snapshot"
"""The start of the file that `clwl collect` writes for a queue manager that did not answer."""

_HEADER: Final = re.compile(
    r"Script generated on\s++(\d{4}-\d\d-\d\d)\s++at\s++(\d\d)[.:](\d\d)[.:](\d\d)"
)
_QMGR: Final = re.compile(r"Queue manager name:[ \t]*+([\w./%]++)[ \t\r]*+\n")
_COMMAND: Final = re.compile(r"Command issued:(.*)")
_FILTER: Final = re.compile(
    r"""\s-(?:n\s*+(?!['"\\]?\*['"]?(?:\s|$))|t\s*+(?!all\b)|x\s*+(?!all\b|object\b))""",
    re.IGNORECASE,
)
_ONLY_AUTHORITIES: Final = re.compile(
    r"\s-(?:x\s*+(?:authrec|chlauth|policy)|o\s*+(?:setmqaut|grtmqmaut))", re.IGNORECASE
)
_MQ_ERROR: Final = re.compile(r"\s*+(?:AMQ\d{4}[ES]?:|MQCONN)")
_FOOTER: Final = "Script ended on"
_INQUIRIES: Final = re.compile(r"Inquiry commands (?:issued|completed):\s*+(\d+)")
_UNFINISHED_LINE: Final = re.compile(r"(?:\s\+|[A-Za-z]\([^()]*+)$")


class Dump(NamedTuple):
    """One run of dmpmqcfg.

    Attributes:
        generated: its local time, in ISO 8601. It may be invalid.
        has_unanswered: the footer counts more inquiries than were completed.
        command: the dmpmqcfg command in its header; '' if that has none.
    """

    generated: str
    qmgrs: tuple[str, ...]
    has_footer: bool
    has_unanswered: bool
    text: str
    command: str

    @property
    def is_filtered(self) -> bool:
        return has_filter(self.command)

    @property
    def has_only_authorities(self) -> bool:
        """Whether the dump was limited to security records, and so omits queues and channels."""
        if self.command:
            return bool(_ONLY_AUTHORITIES.search(self.command))
        # The header does not show the command, so judge by the contents.
        has_objects = "DEFINE " in self.text or "ALTER " in self.text
        return "SET AUTHREC" in self.text and not has_objects


def has_filter(command: str) -> bool:
    """Return whether a dmpmqcfg command selects some names or types of objects."""
    return bool(_FILTER.search(command))


def find_dumps(text: str) -> Iterator[Dump]:
    headers = list(_HEADER.finditer(text))
    ends = [*(header.start() for header in headers[1:]), len(text)]
    for header, end in zip(headers, ends, strict=False):
        dump = text[header.start() : end]
        day, *time = header.groups()
        # The footer counts the inquiries that were issued and completed. These should be equal.
        body, footer, counts = dump.partition(_FOOTER)
        yield Dump(
            generated=f"{day}T{':'.join(time)}",
            qmgrs=tuple(_QMGR.findall(body)),
            has_footer=bool(footer),
            has_unanswered=len(set(_INQUIRIES.findall(counts))) > 1,
            text=dump,
            command=first_group(_COMMAND.search(body)).strip(),
        )


def only_dumps(text: str, positions: Collection[int]) -> str:
    """Return a file's text with all dumps blanked out except those at `positions`.

    Positions count the dumps from 0. The dumps that remain keep their line numbers.
    """
    dumps = list(find_dumps(text))
    # Nothing needs blanking if all dumps are wanted.
    if len(dumps) <= len(positions):
        return text
    # Start with the text before the first dump.
    parts = [text[: len(text) - sum(len(dump.text) for dump in dumps)]]
    for position, dump in enumerate(dumps):
        # A dump's text starts after the "* " of its header, so that mark is at the end of the
        # previous dump's text. Keep it when blanking, or the header would no longer be a comment.
        parts.append(dump.text if position in positions else "\n" * dump.text.count("\n") + "* ")
    return "".join(parts)


def is_failed_dump(name: str, text: str) -> bool:
    """Return whether a file starts with an error of MQ, or is an empty MQSC file.

    A dmpmqcfg command that failed leaves such a file. `name` is the file's name.
    """
    return bool(_MQ_ERROR.match(text)) or (name.endswith(".mqsc") and not text.strip())


def ends_within_command(text: str) -> bool:
    """Return whether the last line of some MQSC is continued, or has an open parenthesis."""
    last_line = text.rstrip().rpartition("\n")[2].strip()
    return not last_line.startswith("*") and bool(_UNFINISHED_LINE.search(last_line))
