"""Replace the secrets in MQSC, and in MQ's JSON, with ***. Blank values are not secrets."""

import re
from difflib import get_close_matches
from functools import lru_cache
from typing import Final

from clwl_spark.mq import syntax
from clwl_spark.mq.syntax import QUOTED

MASK: Final = "***"

_SECRET_LIKE_KEYWORD: Final = re.compile(r"PASSW|PASSPH|PWD|SECRET|PASS$")
_MISSPELT: Final = ("PASSWORD", "LDAPPWD", "STARTARG", "STOPARG")
_COMMAND_LINES: Final = ("APPLICID", "STARTCMD", "STOPCMD")
"""A program, which can be followed by arguments."""
_WORD: Final = re.compile(r"(?<![\w./%$])[A-Za-z]\w{3,}+(?![./%])")
_VALUE: Final = re.compile(rf"\s*+\(\s*+({QUOTED}|[^'\"()]*+)\s*+\)")
_PARAMETERS: Final = re.compile(
    rf"(?>(?:[\s,]*+[A-Za-z]\w*+(?>(?:\s*+\((?>(?:[^'()]++|{QUOTED}|\(\d+\))*)\))?))*)[\s;+-]*+"
)
_ENDS_NAME: Final = re.compile(r"'?\)")
_OPENS: Final = re.compile(r"\s*+[(\[{=]|\s*+:\s*+\S|\s++['\"]|['\"]\w")
_IS_COMMAND: Final = re.compile(
    r"(?i)\s*(?:(?:DEF|ALT|SET)\w*\s+\w+\s*\(|ALT\w*\s+QMGR)|\s*\w+\s*\("
)
_PROCESS_USERDATA: Final = re.compile(r"(?i)\bPRO(?:CESS)?\s*\(.*\bUSERDATA")
_IN_JSON: Final = re.compile(r'("(\w+)"\s*+:\s*+")((?>(?:[^"\\]|\\.)*))')
_IN_TEXT: Final = re.compile(
    r"(?i)((?:passw(?:or)?d|pwd|secret|api_?key)\s*+=\s*+|(?<!\w)--?(?:passw(?:or)?d|pwd?)\s++)"
    r"(?:\"[^\"]*+\"|''[^']++''|[^\s'\"]++)|(://[^\s:/@']++:)[^\s/@']++(?=@)"
)
"""A password among other text, such as an exit's data or a URL."""


@lru_cache(maxsize=4096)
def is_secret(keyword: str) -> bool:
    """Return whether an upper-case MQSC keyword, even if misspelt, holds a password or the like."""
    if keyword in syntax.KEYWORDS:
        return keyword in syntax.SECRETS
    return bool(
        _SECRET_LIKE_KEYWORD.search(keyword) or get_close_matches(keyword, _MISSPELT, 1, 0.8)
    )


def without_passwords(text: str) -> str:
    """Mask the secrets in MQSC or MQ's JSON with ***. Text after a malformed secret is dropped."""
    if '"' in text:
        text = _IN_JSON.sub(_mask_json_field, text)
    return _IN_TEXT.sub(rf"\1\2{MASK}", _mask_parameters(text)[0])


def ends_in_secret(text: str) -> bool:
    """Return whether an MQSC line ends inside a password, so that the next may continue it."""
    return _mask_parameters(text)[1]


def _mask_json_field(match: re.Match[str]) -> str:
    return match[1] + MASK if match[3].strip() and is_secret(match[2].upper()) else match[0]


def _mask_parameters(text: str) -> tuple[str, bool]:
    """Return MQSC with its secrets masked, and whether it ends inside a secret."""
    kept, done, is_well_formed = [], 0, None
    for word in _WORD.finditer(text):
        keyword, at = word[0].upper(), word.end()
        is_data = keyword == "USERDATA" and _PROCESS_USERDATA.search(text)
        if at <= done or not (is_secret(keyword) or is_data or keyword in _COMMAND_LINES):
            continue
        value = _VALUE.match(text, at)
        is_well_formed = is_well_formed or _PARAMETERS.fullmatch(text)
        if is_well_formed and _is_in_value(text[:at]):
            if not text.startswith("(", at):
                continue  # It is a name, or a word in a description.
        elif not (value or _OPENS.match(text, at) or _IS_COMMAND.match(text)):
            continue
        if value and (is_well_formed or _PARAMETERS.fullmatch(text, value.end())):
            kept += [text[done : value.start(1)], _mask_value(keyword, value[1])]
            done = value.end(1)
        elif not _ENDS_NAME.match(text, at):
            rest = text[at:].rstrip()
            is_open = rest.count("'") % 2 == 1 or ")" not in rest
            return "".join([*kept, text[done:at], f"({MASK}{'' if is_open else ')'}"]), is_open
    return "".join([*kept, text[done:]]), False


def _is_in_value(start: str) -> bool:
    bare = re.sub(QUOTED, "", start)
    return "'" in bare or bare.count("(") > bare.count(")")


def _mask_value(keyword: str, value: str) -> str:
    """Return *** for a secret MQSC value. For a command line, mask only the arguments."""
    program, _, arguments = value.strip("' ").partition(" ")
    if keyword in _COMMAND_LINES:
        return f"'{program} {MASK}'" if arguments else value
    return MASK if program else value
