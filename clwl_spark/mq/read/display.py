"""Parse DISPLAY output from runmqsc and from z/OS.

runmqsc prints KEYWORD(value) in two columns, in one, or many to a line. z/OS prints CSQ messages on
the console, in the system log, or through its utility program.

An `index` into `lines` starts at 0, whereas line numbers start at 1. A `kind` is a type of
displayed object, such as "queue" or "status" (of a channel). A block is a run of attribute lines.

Source: CONTRACT, 1-3; MQSC reference, DISPLAY commands.
"""

import re
from collections.abc import Iterable, Iterator, Sequence
from functools import lru_cache
from typing import Final

from clwl_spark.mq.read.keywords import DISPLAYED_KEYWORDS, ENDS, EVERY_KEYWORD, OTHER_VERBS, VERBS
from clwl_spark.mq.read.records import GROUP_MEMBER, Attributes, DisplayObject
from clwl_spark.mq.text.matches import first_group

KEY: Final = re.compile(r"[A-Z][A-Z0-9]*(?=\s*\()")
_WORD: Final = re.compile(r"(?P<keyword>[A-Z][A-Z0-9]*)(?P<opens>[ \t]*\()?")
_SINGLE: Final = re.compile(r"\s*([A-Z][A-Z0-9]*)\s*\(([^()]*)\)\s*")
_PARENTHESIS: Final = re.compile(r"[()]")
_LAST: Final = re.compile(r"\)(?=\s*$|\s+[A-Z][A-Z0-9]{2,}(?:\s*\(|\s|$))")

Pairs = list[tuple[str, str]]


def parse_attribute_pairs(text: str) -> Pairs:
    """Return each KEYWORD(value) on a line, in order. A bare word has the value ''.

    For example, `QUEUE(A) NOTRIGGER` gives [("QUEUE", "A"), ("NOTRIGGER", "")]. A value may contain
    parentheses, as in CONNAME(host(1414)). One that is not closed ends with the text.
    """
    # A shortcut for a line with just one simple attribute.
    single = _SINGLE.fullmatch(text)
    if single:
        return [(single[1], strip_displayed_value(single[2]))]
    pairs: Pairs = []
    position = 0
    while key := _WORD.search(text, position):
        position = key.end()
        value = ""
        if key["opens"]:
            end = _closing_parenthesis(text, position - 1)
            value = strip_displayed_value(text[position:end])
            position = end + 1
        pairs.append((key["keyword"], value))
    return pairs


def has_open_parenthesis(text: str) -> bool:
    return text.count("(") > text.count(")")


@lru_cache(maxsize=4096)
def ends_inside_value(text: str) -> bool:
    """Return whether a line of DISPLAY output ends inside an unclosed KEYWORD(value)."""
    if not has_open_parenthesis(text):
        return False
    # Skip from value to value. One that never closes moves the position past the end of the text.
    position = 0
    while key := KEY.search(text, position):
        position = _closing_parenthesis(text, text.index("(", key.end())) + 1
    return position > len(text)


def strip_displayed_value(value: str) -> str:
    """Remove a displayed value's padding, and the quotes that some tools add."""
    value = value.strip()
    if len(value) > 1 and value[0] == value[-1] == "'":
        value = value[1:-1].strip()
    return value


def _closing_parenthesis(text: str, start: int) -> int:
    """Return the index of the `)` that closes a displayed value, or the text's length.

    `start` is the index of the value's opening parenthesis.
    """
    depth = 0
    for match in _PARENTHESIS.finditer(text, start):
        depth += 1 if match[0] == "(" else -1
        if depth == 0:
            return match.start()
    # A description may hold parentheses that do not match: take the first one that is followed
    # by something like a keyword, or by nothing.
    last = _LAST.search(text, start)
    return last.start() if last else len(text)


AMQ_KINDS: Final = {
    "8408": "qmgr",
    "8705": "qmstatus",
    "8723": "pubsub",
    "8409": "queue",
    "8414": "channel",
    "8417": "status",
    "8441": "clusqmgr",
    "8450": "qstatus",
    "8550": "namelist",
    "8630": "listener",
    "8631": "lsstatus",
    "8633": "topic",
    "8096": "sub",
    "8864": "authrec",
    "8878": "chlauth",
    "8932": "apstatus",
}
"""Number of the AMQ message before an object -> its kind. Other messages are skipped."""

FIRST_KEYS: Final = {
    "QMNAME": "qmgr",
    "QUEUE": "queue",
    "CHANNEL": "channel",
    "CHSTATUS": "status",
    "CLUSQMGR": "clusqmgr",
    "QSTATUS": "qstatus",
    "NAMELIST": "namelist",
    "LISTENER": "listener",
    "TOPIC": "topic",
    "SUB": "sub",
    "SUBID": "sub",
    "QMSTATUS": "qmstatus",
    "PROFILE": "authrec",
    "CHLAUTH": "chlauth",
    "APPLNAME": "apstatus",
}
"""First attribute of an object -> its kind, for z/OS, whose message IDs do not show the kind."""

SECOND_COLUMN: Final = 40
"""runmqsc writes attributes at two columns, this far apart."""

_PLAIN: Final = re.compile(
    rf"\s*+(?!(?:{'|'.join([*VERBS, *OTHER_VERBS])})\s+[A-Z]|(?:{'|'.join(ENDS)})\b)"
    r"(?:[A-Z][A-Z0-9]+\s+)*(?:[A-Z][A-Z0-9]*\s*\(|[A-Z][A-Z0-9]+\s*$)"
)
_TAIL: Final = re.compile(r"(?:\s{2,}|[.:]\s)(?=[A-Z][A-Z0-9]*\s*\()")
_FIRST_WORD: Final = re.compile(r"\s*([A-Z][A-Z0-9]*)(?:\s*\(|\s|$)")
_MALFORMED: Final = re.compile(r"\s+(?:([A-Za-z][A-Za-z0-9]*)\s*\(|([A-Z][A-Z0-9]*)\s*[=:])")
"""An attribute in a form that MQ does not print: in lower case, or with `=`."""
_TEXTS: Final = (
    "CUSTOM DESCR MSGDATA RCVDATA SCYDATA SELECTOR SENDDATA SSLCERTI SSLPEER TOPICSTR TRIGDATA"
    " USERDATA"
)
_FREE_TEXT: Final = frozenset(_TEXTS.split())
"""Attributes whose values may hold any character, including parentheses."""
_MAX_VALUE_LINES: Final = 40
"""The lines that one value may take: enough for a topic string of ten kilobytes."""

_NEXT_STATEMENT: Final = re.compile(
    r"\s*(?:AMQ\d{4}|CSQ\w|\d+ : |Starting MQSC|One MQSC|"
    rf"(?:{'|'.join([*VERBS, *OTHER_VERBS])})\s+[A-Z])"
)
"""A line that begins another message, or a command."""
_MAX_FOREIGN_LINES: Final = 8
"""Lines of other text that may stand between a message and its object."""
_MQ_TEXT: Final = re.compile(r"AMQ\d{4}|CSQ|MQSC|[A-Z]\(|^\s*+[*#]", re.IGNORECASE)
"""A line that may start something else, so that later attributes are not this object's."""
_MAX_OBJECT_LINES: Final = 200

Line = tuple[int, str]
LocatedAttribute = tuple[int, str, str]
"""The line, keyword and value of an attribute."""


def read_amq_objects(
    lines: Sequence[str], index: int, code: str
) -> tuple[list[DisplayObject], int]:
    """Parse the objects that runmqsc displays after the AMQ message at `lines[index]`.

    Return them and the index of the next line to read. `code` is the message's number, such as 8409
    in "AMQ8409I: Display Queue details.". The output of other kinds is skipped.

    Two faults are returned as an object with `unread` set: a malformed attribute line, and a
    message that no object follows.
    """
    # The block starts below the message, whose own line can end in a value that wraps.
    end = _end_of_block(lines, _end_of_value(lines, index))
    kind = AMQ_KINDS.get(code, "")
    if not kind:
        return [], end
    message_end = _TAIL.search(lines[index]) if "(" in lines[index] else None
    block = [(lines[index][message_end.end() :] if message_end else ""), *lines[index + 1 : end]]
    # Lines from other programs may have interrupted the block, so look for more of it.
    body, end = _extend_across_interruptions(lines, block, end, kind)
    displayed = list(group_into_objects(_parse_attributes(body, index + 1), kind))
    # Keep the attributes before a malformed line, report that line, and skip the rest.
    if end < len(lines) and _is_malformed_attribute(lines[end]):
        malformed = DisplayObject(end + 1, kind, {}, unread=lines[end].strip())
        while end < len(lines) and (
            _is_malformed_attribute(lines[end]) or _PLAIN.match(lines[end])
        ):
            end += 1
        return [*displayed, malformed], end
    if displayed:
        return displayed, end
    # A few lines of other text, such as a pager's prompt, may precede the object.
    begin = _find_object_start(lines, end, kind)
    if begin is None:
        return [DisplayObject(index + 1, kind, {}, unread=lines[index].strip())], end
    end = _end_of_block(lines, begin)
    body, end = _extend_across_interruptions(lines, [*lines[begin:end]], end, kind)
    return list(group_into_objects(_parse_attributes(body, begin + 1), kind)), end


def group_into_objects(
    attributes: Iterable[LocatedAttribute], kind: str, system: str = ""
) -> Iterator[DisplayObject]:
    """Group a sequence of displayed attributes into objects.

    A new object starts where the current one's first keyword, such as QUEUE, appears again. If
    `kind` is '', that keyword also determines the kind. `system` is a z/OS command prefix.
    """
    first_keyword = ""
    first_line = 0
    current: Attributes = {}
    for line, key, value in attributes:
        if key == first_keyword and current:
            yield DisplayObject(
                first_line, kind or FIRST_KEYS.get(first_keyword, ""), current, system
            )
            current = {}
        if not current:
            # An object starts with its name, so skip bare words before it.
            if not value:
                continue
            first_keyword = key
            first_line = line
        current.setdefault(key, value)
    if current:
        yield DisplayObject(first_line, kind or FIRST_KEYS.get(first_keyword, ""), current, system)


def _end_of_block(lines: Sequence[str], index: int) -> int:
    """Return the index of the first line from `index` on that is not KEYWORD(value) or blank."""
    while index < len(lines) and _is_attribute_or_blank(lines[index]):
        index = _end_of_value(lines, index)
    return index


@lru_cache(maxsize=4096)
def _is_attribute_or_blank(line: str) -> bool:
    return not line.strip() or bool(_PLAIN.match(line))


def _extend_across_interruptions(
    lines: Sequence[str], body: list[str], end: int, kind: str
) -> tuple[list[str], int]:
    """Add the rest of a displayed object whose output was interrupted by unrelated lines.

    A terminal broadcast is an example. `body` has the object's lines so far, and `end` is the index
    after them. Return both, extended. The unrelated lines become blank in the result, so that line
    numbers stay right.
    """
    while (start := _find_resumption(lines, end)) is not None:
        if not _continues_object(lines[start], body, kind):
            break
        stop = _end_of_block(lines, start)
        blanks = [""] * (start - end)
        body += [*blanks, *lines[start:stop]]
        end = stop
    return body, end


def _continues_object(line: str, body: Sequence[str], kind: str) -> bool:
    """Return whether a line after an interruption belongs to the object whose lines are `body`.

    It does if its attribute is valid for this `kind` of object, is not yet in `body`, and is
    indented like the last attribute there.
    """
    attribute_lines = [text for text in body[-_MAX_OBJECT_LINES:] if KEY.match(text.lstrip())]
    key = KEY.search(line)
    if not attribute_lines or not key or key[0] not in DISPLAYED_KEYWORDS.get(kind, ()):
        return False
    is_aligned = _indent(line) == _indent(attribute_lines[-1])
    return is_aligned and not any(key[0] in KEY.findall(line) for line in attribute_lines)


def _find_resumption(lines: Sequence[str], index: int) -> int | None:
    """Return the index where DISPLAY output resumes after a few lines unrelated to MQ, or None.

    The search stops at anything that may belong to another command or message.
    """
    for at in range(index, min(len(lines), index + _MAX_FOREIGN_LINES)):
        if _is_attribute_or_blank(lines[at]) and KEY.match(lines[at].lstrip()):
            return at
        if _ends_search(lines[at]) or _MQ_TEXT.search(lines[at]):
            return None
    return None


def _find_object_start(lines: Sequence[str], index: int, kind: str) -> int | None:
    """Return the index where a displayed object starts after a few unrelated lines, or None.

    It starts with the first keyword of its `kind`, such as QUEUE. The search stops at another
    command or message, or at a malformed attribute.
    """
    for at in range(index, min(len(lines), index + _MAX_FOREIGN_LINES)):
        word = _FIRST_WORD.match(lines[at])
        if word is not None and FIRST_KEYS.get(word[1]) == kind and _PLAIN.match(lines[at]):
            return at
        if _ends_search(lines[at]):
            return None
    return None


def _ends_search(line: str) -> bool:
    return bool(_NEXT_STATEMENT.match(line)) or _is_malformed_attribute(line)


def _is_malformed_attribute(line: str) -> bool:
    word = _MALFORMED.match(line)
    # The keyword is in the pattern's first group if it has parentheses, and else in the second.
    return word is not None and (word[1] or word[2]).upper() in EVERY_KEYWORD


def _end_of_value(lines: Sequence[str], index: int) -> int:
    """Return the index after the line at `index` and any lines that its last value wraps onto.

    If the value does not close before the next attribute, it is taken to end on its own line.
    """
    text = lines[index]
    if not ends_inside_value(text):
        return index + 1
    # A namelist's names can take any number of lines, and can look like keywords.
    if "NAMES(" in text:
        ends = (at + 1 for at in range(index + 1, len(lines)) if lines[at].strip().endswith(")"))
        return next(ends, len(lines))
    for end in range(index + 1, min(len(lines), index + _MAX_VALUE_LINES)):
        line = lines[end].strip()
        word = _FIRST_WORD.match(line)
        if not line or (word and word[1] in EVERY_KEYWORD):
            break
        text += line
        if not ends_inside_value(text):
            return end + 1
    return index + 1


def _parse_attributes(body: Sequence[str], first: int) -> Iterator[LocatedAttribute]:
    """Yield the line number, keyword and value of each attribute in runmqsc's output.

    `first` is the line number of `body[0]`. The attributes are split by column if any line has
    runmqsc's two-column layout, which also works for values with unmatched parentheses.
    """
    has_wrapped_values = any(map(ends_inside_value, body))
    lines = list(_join_wrapped_lines(body) if has_wrapped_values else enumerate(body))
    margin = min((_indent(line) for _, line in lines if line.strip()), default=0)
    second_column = margin + SECOND_COLUMN
    has_two_columns = any(_is_two_column_line(line, second_column) for _, line in lines)
    for index, line in lines:
        # A line break marks a value that was joined from several lines, so columns do not apply.
        if has_two_columns and "\n" not in line:
            pairs = _parse_columns(line, second_column)
        else:
            pairs = parse_attribute_pairs(line.replace("\n", ""))
        for key, value in pairs:
            yield first + index, key, value


def _join_wrapped_lines(body: Sequence[str]) -> Iterator[Line]:
    """Yield the index and text of each line of DISPLAY output, joining values that wrap.

    The parts of a joined line are separated by line breaks, and its index is that of the first.
    """
    index = 0
    while index < len(body):
        end = _end_of_value(body, index)
        parts = [body[index].rstrip(), *(line.strip() for line in body[index + 1 : end])]
        yield index, "\n".join(parts) if len(parts) > 1 else body[index]
        index = end


def _indent(line: str) -> int:
    return len(line) - len(line.lstrip())


def _has_attribute_at(line: str, column: int) -> bool:
    # The column must follow a blank, and must not be inside the first attribute's value.
    is_boundary = (
        len(line) > column and line[column - 1] == " " and not ends_inside_value(line[:column])
    )
    return is_boundary and bool(KEY.match(line, column))


@lru_cache(maxsize=4096)
def _is_two_column_line(line: str, column: int) -> bool:
    return _has_attribute_at(line, column) and (
        len(parse_attribute_pairs(line[:column])) == len(parse_attribute_pairs(line[column:])) == 1
    )


@lru_cache(maxsize=4096)
def _parse_columns(line: str, column: int) -> Pairs:
    pairs: Pairs = []
    halves = (line[:column], line[column:]) if _has_attribute_at(line, column) else (line,)
    for half in halves:
        text = half.strip()
        key = KEY.match(text)
        # The length check ensures that the text fits one column, and so is a single attribute.
        fits = len(half) <= column + SECOND_COLUMN
        if key and key[0] in _FREE_TEXT and text.endswith(")") and fits:
            # A description may hold parentheses that do not match, so the last one counts.
            pairs.append((key[0], strip_displayed_value(text[text.index("(") + 1 : -1])))
        else:
            pairs += parse_attribute_pairs(half)
    return pairs


MESSAGE: Final = re.compile(r"(.{0,100}?)(?<![A-Z])(CSQ[A-Z0-9]\d{3}[A-Z])\b\s*(.*)")
"""A z/OS message. It may follow the columns of a log or a listing, or the command prefix."""

_NAMING: Final = re.compile(
    r"CSQU055I\s+Target queue manager is (?P<target>\S+)"
    r"|CSQU121I\s+Connected to queue manager (?P<connected>\S+)"
    r"|CSQN121I.*\bcommand responses from (?P<scope>\S+)"
)
_END: Final = re.compile(r"\s*(?:\S+\s+){0,9}?END\s+\w+\s+DETAILS")
_ATTRIBUTE: Final = re.compile(r"[A-Z][A-Z0-9]+ ?\(")
_SIGNS: Final = re.compile(r"^[^A-Za-z0-9]+")
_PREFIX: Final = re.compile(r"\s*[^\sA-Za-z0-9]+([A-Z0-9]{1,8})\s+")
_BARE: Final = re.compile(r"(?:[^a-z(]*\s)?([A-Z][A-Z0-9]{2,})\s*$")
_NEXT: Final = re.compile(r"[^a-z(]*\b[A-Z][A-Z0-9]+\(.*\)\s*$")
_GROUP_REPORT: Final = "CSQ5102I"
_GROUP: Final = re.compile(r"\bgroup\s+([A-Z0-9]{1,4})\b", re.IGNORECASE)
_MEMBER: Final = re.compile(
    r"(?<!\S)([A-Z][A-Z0-9]{0,3})\s+\d{1,2}\s+(?:\S+\s+)?(?:ACTIVE|INACTIVE|FAILED|CREATED|UNKNOWN)\b"
)
"""Name, number, command prefix and status of a queue manager in the report of DISPLAY GROUP."""
_GROUP_FRAME: Final = re.compile(r"-{8}|\b(?:Name\s+Num|Db2|Connection)\b|^\s*$", re.IGNORECASE)


def is_zos_display(code: str) -> bool:
    return code in ("CSQM201I", _GROUP_REPORT) or code.startswith("CSQM4")


def zos_target_qmgr(line: str) -> str:
    """Return the queue manager that a z/OS message names as the source of what follows, or ''."""
    match = _NAMING.search(line)
    # Each alternative of the pattern has its own group, and `lastgroup` is the one that matched.
    return (match[match.lastgroup or 0] or "").rstrip(".'") if match else ""


def read_zos_objects(
    lines: Sequence[str], index: int, message: re.Match[str]
) -> tuple[list[DisplayObject], int]:
    """Parse the objects that a z/OS CSQ message displays; also return the next line's index.

    The attributes can be on the message's line, as in `CSQM401I !QM1 QUEUE(A) TYPE(QLOCAL)`, or on
    the lines below it, up to one such as `END QUEUE DETAILS`.
    """
    before_id, message_id, after_id = message.group(1, 2, 3)
    system, rest = _split_command_prefix(before_id, after_id)
    if message_id == _GROUP_REPORT:
        # The report's own text starts with "Queue", which is no command prefix.
        lacks_prefix = after_id.split()[:1] == ["Queue"]
        return _read_group_members(lines, index, "" if lacks_prefix else system)
    inline_pairs = parse_attribute_pairs(rest) if "(" in rest else ()
    attributes = [(index + 1, key, value) for key, value in inline_pairs]
    end = index + 1
    while end < len(lines) and not _ends_zos_message(lines[end]):
        text, next_index = _join_zos_line(lines, end)
        # A line that is neither blank nor an attribute is no longer part of the message.
        if not text and lines[end].strip():
            break
        attributes += ((end + 1, key, value) for key, value in parse_attribute_pairs(text))
        end = next_index
    if end < len(lines) and _END.match(lines[end]):
        end += 1
    # A z/OS message's ID does not show the kind, so '' lets the first keyword determine it.
    return list(group_into_objects(attributes, "", system)), end


def _read_group_members(
    lines: Sequence[str], index: int, system: str
) -> tuple[list[DisplayObject], int]:
    """Read the table of a queue-sharing group's members that DISPLAY GROUP prints.

    Return one object for each member, and the index of the line after the table.

    `system` is the message's command prefix. A report that names no group gives no members.
    """
    group = _GROUP.search(lines[index])
    members: list[DisplayObject] = []
    end = index + 1
    while group and end < len(lines) and not _ends_zos_message(lines[end]):
        member = _MEMBER.search(lines[end])
        if member:
            attributes = {"QMNAME": member[1], "QSGNAME": group[1]}
            members.append(DisplayObject(end + 1, GROUP_MEMBER, attributes, system))
        # The table ends at a line that is neither a member, a heading, a rule nor blank.
        elif not _GROUP_FRAME.search(lines[end]):
            break
        end += 1
    return members, end


def _ends_zos_message(line: str) -> bool:
    if "END" in line and _END.match(line):
        return True
    return "CSQ" in line and MESSAGE.match(line) is not None


def _split_command_prefix(before: str, rest: str) -> tuple[str, str]:
    """Return a z/OS message's command prefix, without its leading symbols, and its other text.

    The prefix is usually the queue manager's name. `before` and `rest` are the text before and
    after the message ID. The prefix normally follows the ID, as in `CSQM401I !QM1 QUEUE(A)`. If an
    attribute follows instead, the prefix may precede the ID, and must then start with a symbol.
    """
    head, _, tail = rest.strip().partition(" ")
    if not _ATTRIBUTE.match(head):
        return _SIGNS.sub("", head), tail
    return first_group(_PREFIX.fullmatch(before)), rest


def _join_zos_line(lines: Sequence[str], index: int) -> tuple[str, int]:
    """Return the attributes on a line of z/OS output, and the index of the next line to read.

    A value that is still open continues on the following lines, which are joined to it. The text is
    '' if the line has no attribute.
    """
    line = lines[index]
    start = _ATTRIBUTE.search(line)
    if not start:
        # The line may still have a flag without a value, such as NOTRIGGER.
        return first_group(_BARE.match(line)), index + 1
    text_column = start.start()
    parts = [line[text_column:].rstrip()]
    # A system log has its own columns before the text, and repeats them on continuation lines.
    has_log_columns = bool(line[:text_column].strip())
    index += 1
    limit = min(len(lines), index + _MAX_VALUE_LINES)
    while has_open_parenthesis("".join(parts)) and index < limit:
        line = lines[index]
        # A value such as DESCR(a (b) never balances, so it is taken to have ended if its last line
        # ends with `)` and this one looks like another attribute.
        has_ended = parts[-1].endswith(")") and (_NEXT.match(line) or _BARE.match(line))
        if has_ended or _ends_zos_message(line):
            break
        continuation = line[text_column:] if has_log_columns else line.lstrip()
        parts.append(continuation.rstrip())
        index += 1
    return "".join(parts), index
