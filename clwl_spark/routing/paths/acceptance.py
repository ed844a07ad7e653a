"""The values of --accept, which `review` and `daily` share: keys of faults, and names of puts."""

import re
from collections.abc import Iterable
from pathlib import Path
from typing import Final
from urllib.parse import quote

from clwl_spark.errors import InputError
from clwl_spark.mq.text.small_files import read_small_text
from clwl_spark.routing.paths.connections.chlauth import matches_pattern
from clwl_spark.routing.paths.model import ANY_QUEUE, Ending, Fault, Put
from clwl_spark.routing.paths.put_plans import UNKNOWN_NAME_REASONS

_KEY: Final = re.compile(r"[a-z][\w.-]*:[\w%@+=:./~-]*")
_PATTERN_LINE: Final = re.compile(r"(\*[@./]\S*|[^*].*)?[^\W_].*")
"""A line that names something. As in MQSC, a leading asterisk begins a comment, unless @ . or /
follows it. Rules and boxes have no letter or digit."""


def is_key(value: str) -> bool:
    return bool(_KEY.fullmatch(value))


def opened_name(put: Put) -> str:
    """Return the queue, topic string, queue manager or queue manager alias that a put names."""
    return put.object_qmgr if put.object_name == ANY_QUEUE else put.object_name


def names_put(pattern: str, put: Put, moved_to: str = "") -> bool:
    """Return whether NAME[@SENDER][=QUEUE] matches a put. An asterisk matches any characters.

    A pattern with =QUEUE matches only if the put has `moved_to` that queue.
    """
    name = opened_name(put)
    text = f"{name}@{put.qmgr}" if "@" in pattern else name
    is_move = bool(moved_to) and "=" in pattern and matches_pattern(pattern, f"{text}={moved_to}")
    return pattern == name or matches_pattern(pattern, text) or is_move


def is_name_gone(put: Put, ending: Ending) -> bool:
    """Return whether a put fails on its sender because its name or the sender no longer exists."""
    is_unknown_name = ending.reason in UNKNOWN_NAME_REASONS and ending.object == opened_name(put)
    return ending.qmgr == put.qmgr and (is_unknown_name or ending.cause == "NOT_INGESTED")


def fault_of_names(fault: Fault, names: Iterable[str]) -> Fault:
    """Narrow a fault to the puts to some names, so that its key accepts no others."""
    return fault.with_values(*sorted(set(names) - {fault.object}))


def key_lists(key: str, fault: Fault, name: str) -> bool:
    """Return whether a review's key, which can list several faults and names, has these two."""
    first, *others = key.split("+")
    has_name = name == fault.object or quote(name, safe="/=@:") in others
    return has_name and fault.key in (first, *others)


def read_accept_patterns(file: Path) -> list[str]:
    """Read a file with one --accept value on each line, skipping * and # comments."""
    try:
        lines = read_small_text(file).splitlines()
    except OSError as error:
        raise InputError(f"cannot read the accepted names in {file}: {error.strerror}") from error
    stripped = (re.sub(r"(^|\s)#.*", "", line).strip() for line in lines)
    return [line for line in stripped if _PATTERN_LINE.fullmatch(line)]
