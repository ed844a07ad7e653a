"""Quote names and values for MQSC commands, and remove the quotes again."""

import re
from numbers import Integral
from typing import Final

UNQUOTED: Final = re.compile(r"[A-Z0-9._/%]+")
"""Text that MQ reads unchanged without quotes."""
QUOTED: Final = r"'[^']*+(?:''[^']*+)*+'"
_ITEM: Final = re.compile(rf"{QUOTED}|[^',\s]+")


def named(name: str) -> str:
    """Return an object's name for a command, quoted if MQ would otherwise change it."""
    return name if UNQUOTED.fullmatch(name) else spelled(name)


def spelled(value: object) -> str:
    """Return an attribute's value for a command. A blank value is written as ' '."""
    if isinstance(value, bool):
        return "ENABLED" if value else "DISABLED"
    if isinstance(value, Integral):
        return str(value)
    # MQSC cannot escape a line break, and what follows one would run as another command.
    text = re.sub(r"[\x00\n\r\x85]", " ", str(value)).replace("'", "''")
    return f"'{text or ' '}'"


def cook(value: str) -> str:
    """Give a value as MQ keeps it: quoted as it is, unquoted in upper case, blank as ''."""
    value = value.strip()
    if len(value) > 1 and value[0] == "'" and value[-1] == "'":
        return value[1:-1].replace("''", "'").rstrip()
    return value.upper()


def cook_list(value: str) -> list[str]:
    """Give the members of a list value (NAMES of a name list), blanks and repeats left out."""
    names = [cook(item) for item in _ITEM.findall(value)]
    return list(dict.fromkeys(name for name in names if name))
