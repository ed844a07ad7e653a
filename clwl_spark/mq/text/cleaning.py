"""Undo what terminals, mail, word processors and CI logs do to pasted text.

Every line stays on its own line number, so that messages point to the right place in the file.
"""

import re
from dataclasses import dataclass
from typing import Final

_ESCAPES: Final = re.compile(r"\x1b(?:\[[0-9;?]*[ -/]*[@-~]|\][^\x07\n]*\x07?|\([0B]|[=>])")
_ERASED: Final = re.compile(r"[^\x08\n]\x08")
_MAX_BACKSPACES: Final = 200
"""The longest run of backspaces that is applied."""
_PAGER: Final = re.compile(r"^[ \t]*+<?--++ ?[Mm]ore ?--++>?(?:\(\d+%\))?", re.MULTILINE)
_PAGE_DECORATION: Final = re.compile(
    r"""\n[ \t]*+(?:
        (?:```|~~~)[`~]*+\ ?[\w+-]*+ | \{(?:code|noformat)[^{}\n]*+\} | </?(?:pre|code)>
      | (?:-\ )?[Pp]age\ \d+(?:\ ?(?:of|/)\ ?\d+)?(?:\ -)?
      | \(END\) | lines\ \d+-\d+(?:/\d+)?(?:\ \d+%|\ \(END\))?
      | Press\ (?:any\ key|[Ee]nter|ENTER)\ to\ continue[ .]*+
    )[ \t]*+(?=\n)""",
    re.VERBOSE,
)
"""Lines that belong to the page or the pager: code fences, footers, prompts."""

COMPOSE_SERVICE: Final = r"[A-Za-z][\w.-]*+"
"""The name that `docker compose logs` puts before each line, followed by a bar."""
KUBECTL_POD: Final = r"pod/[^\]\s]++"
"""The name that `kubectl logs --prefix` puts before each line, in square brackets."""

_TIME: Final = r"(?:\d{4}-\d\d-\d\d[T ])?\d\d:\d\d:\d\d(?:[.,]\d+)?(?:Z|[+-]\d\d:?\d\d)?"
_PREFIXES: Final = (
    r" ?> ?",
    rf"(?:[^\t\n]+\t[^\t\n]+\t)?(?:\[{_TIME}\]|{_TIME})(?: |$)",
    rf"{COMPOSE_SERVICE} ++\|(?: |$)",
    r" *+\d++(?:\t| ?\| ?|:| (?!: )|$)",
)
"""Mail quoting, CI timestamps, container names and line numbers. `1 : ` is runmqsc's echo."""
_CONTAINER: Final = re.compile(
    rf"[> ]*+(?:{_PREFIXES[1]}|{_PREFIXES[3]})?"
    rf"({COMPOSE_SERVICE}(?= ++\|)|\[{KUBECTL_POD}\])(?: ++\|)?(?: |$)"
)
"""What `docker compose logs` and `kubectl logs --prefix` put before each line."""
_MAX_PREFIX_LAYERS: Final = 8
_LIST_MARKER: Final = r"(?:[\u2022\u25e6\u25aa\u00b7\uf0b7\u2013-]|\d{1,3}[.)])[ \t]+"
_DIFF: Final = re.compile(r"^(?:@@ |\+[ \t]*[A-Za-z])", re.MULTILINE)

_INVISIBLE: Final = re.compile(
    "[\u00ad\u200b\u200e\u200f\u202a-\u202e\u2060\ufeff]"
    # Joiners between non-ASCII characters belong to emoji and to scripts such as Persian.
    "|(?<![^\0-\xff])[\u200c\u200d]|[\u200c\u200d](?![^\0-\xff])"
)
_SPACES: Final = re.compile("[\u00a0\u2000-\u200a\u202f\u205f\u3000]")
_SINGLE: Final = "\u2018\u2019\u201a"
_DOUBLE: Final = "\u201c\u201d\u201e"
_CURLY: Final = re.compile(f"[{_SINGLE}{_DOUBLE}]")
_STRAIGHT: Final = r"""(?<!\w)(?:'(?>(?:[^']|'')*)'|"(?>(?:[^"\\]|\\.)*)")(?!\w)"""
_VALUE_END: Final = r"(?=\s*+(?:[),\]}#]|$))"
_QUOTED: Final = rf"""
    (?P<before>(?:^|[(,=:\[{{-])\s*+)
    (?: ['{_SINGLE}](?P<single>[^\u2018]{{0,500}}?)['{_SINGLE}]{_VALUE_END}
      | ["{_DOUBLE}](?P<double>[^\u201c]{{0,500}}?)["{_DOUBLE}]{_VALUE_END})
"""
"""Quotes around a whole value. An apostrophe or a quotation within a sentence is not one."""
_LONE_QUOTE: Final = re.compile(rf"(?<=\()[{_SINGLE}]|[{_SINGLE}](?=\))")
_QUOTED_NAME: Final = re.compile(rf"(?<!\w)[{_SINGLE}]([^'\u2018\u2019]*+)[{_SINGLE}](?!\w)")


@dataclass(frozen=True, slots=True)
class Syntax:
    """What cleaning needs to know about a language, as regular expressions.

    Attributes:
        content: the start of a line that matters. A prefix is removed only if all such lines
            have it, because a file that quotes only some of them has no single meaning.
        statement: the start of a statement that may follow a list marker.
        verbatim: an unquoted value in which every character counts.
    """

    content: str = r"""[ \t]*+(?:[\w"'.-]++[ \t]*+[:=]|\[+[A-Za-z]|- )"""
    statement: str = "(?!)"
    verbatim: str = "(?!)"


KEYS_AND_VALUES: Final = Syntax()
"""YAML, TOML and column mappings."""


def clean(text: str, syntax: Syntax = KEYS_AND_VALUES) -> str:
    """Strip what terminals, mail and editors add to pasted text, keeping its line numbers."""
    text = _without_terminal_codes(text)
    if not text.isascii():
        values = re.compile(f"{_STRAIGHT}|{syntax.verbatim}")
        quotes = re.compile(
            rf"(?:(?:^|[(,=:\[{{-])\s*+)?{_STRAIGHT}|{syntax.verbatim}|{_QUOTED}", re.VERBOSE
        )
        lines = text.split("\n")
        text = "\n".join(
            x if x.isascii() else _replace_typography(x, values, quotes) for x in lines
        )
    text = _without_page_decoration(text)
    if (unprefixed := _without_prefixes(text, syntax)) != text:
        text = _without_page_decoration(unprefixed)
    # In a diff, a dash marks a line that was removed.
    marked = re.compile(rf"\n[ \t]*+{_LIST_MARKER}(?={syntax.statement})")
    if marked.search(f"\n{text}") and not _DIFF.search(text):
        text = marked.sub("\n", f"\n{text}")[1:]
    return text


def split_container_logs(text: str, syntax: Syntax) -> dict[str, tuple[str, list[int]]]:
    """Separate the interleaved logs of several containers.

    Return container -> (its text, the original number of each line). The result is empty for any
    other text, and leaves out containers whose log has no content.
    """
    if "|" not in text and "[pod/" not in text:
        return {}
    content = re.compile(syntax.content)
    logs: dict[str, dict[int, str]] = {}
    for number, line in enumerate(_without_terminal_codes(text).replace("\r", "").split("\n"), 1):
        if prefix := _CONTAINER.match(_SPACES.sub(" ", line)):
            logs.setdefault(prefix[1], {})[number] = line[prefix.end() :]
        elif content.match(line):
            return {}
    if len(logs) == 1 and not min(logs).startswith("["):
        return {}  # `clean` removes that prefix.
    texts = {name: ("\n".join(lines.values()), [*lines]) for name, lines in logs.items()}
    return {
        x: log
        for x, log in texts.items()
        if any(map(content.match, clean(log[0], syntax).split("\n")))
    }


def straighten_names(text: str) -> str:
    """Replace typographic quotes around names by ASCII ones, keeping the text's length."""
    return _replace_outside_values(_QUOTED_NAME, r"'\1'", text, re.compile(_STRAIGHT))


def _without_terminal_codes(text: str) -> str:
    if "\x1b" in text:
        text = _ESCAPES.sub("", text)
    for _ in range(_MAX_BACKSPACES if "\x08" in text else 0):
        text, erased = _ERASED.subn("", text)
        if not erased:
            break
    return text.replace("\f", "").removeprefix("\ufeff").rstrip("\x1a")


def _without_page_decoration(text: str) -> str:
    """Remove pager prompts, page footers and code fences, keeping the line count."""
    if "ore--" in text or "ore --" in text:
        text = _PAGER.sub("", text)
    return _PAGE_DECORATION.sub("\n", f"\n{text}\n")[1:-1]


def _without_prefixes(text: str, syntax: Syntax) -> str:
    """Remove prefixes that all content lines share: mail quoting, timestamps, line numbers."""
    for _ in range(_MAX_PREFIX_LAYERS):
        before = text
        for prefix in _PREFIXES:
            if not re.search(rf"(?m)^(?!{prefix})(?:{syntax.content})", text):
                text, removed = re.subn(rf"(?m)^(?:{prefix})", "", text)
                if removed:
                    break
        if text == before:
            break
    return text


def _replace_typography(line: str, values: re.Pattern[str], quotes: re.Pattern[str]) -> str:
    """Replace typographic quotes and spaces, except where they are part of a value."""
    outside = values.sub(" ", line)
    # Odd spaces between the values show that an editor changed the whole line.
    if _SPACES.search(outside) or _INVISIBLE.search(outside):
        line = _INVISIBLE.sub("", _SPACES.sub(" ", line))
    if not _CURLY.search(line):
        return line
    line = quotes.sub(_with_straight_quotes, line)
    outside = values.sub(" ", line)
    if len(_CURLY.findall(outside)) != 1:
        return line
    # A single quote at a parenthesis belongs to a value that continues on another line.
    return _replace_outside_values(_LONE_QUOTE, "'", line, values)


def _with_straight_quotes(match: re.Match[str]) -> str:
    if match["single"] is not None:
        return f"{match['before']}'{match['single']}'"
    return match[0] if match["double"] is None else f'{match["before"]}"{match["double"]}"'


def _replace_outside_values(
    pattern: re.Pattern[str], replacement: str, line: str, values: re.Pattern[str]
) -> str:
    """Replace a pattern in the parts of a line that are between the matches of `values`."""
    parts: list[str] = []
    at = 0
    for value in values.finditer(line):
        parts += [pattern.sub(replacement, line[at : value.start()]), value[0]]
        at = value.end()
    parts.append(pattern.sub(replacement, line[at:]))
    return "".join(parts)
