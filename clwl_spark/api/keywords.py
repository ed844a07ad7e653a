"""Name keywords instead of command-line options in the errors and hints that Python callers see."""

import re
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from contextvars import ContextVar
from typing import Final

from clwl_spark.errors import ClwlError

Keywords = Mapping[str, object]
"""The annotation of each keyword of a function."""

_OF_THE_CALL: Final[ContextVar[Keywords]] = ContextVar("keywords")
_OF_ANY_LAKE: Final = dict.fromkeys(("place", "catalog", "engine", "config", "settings"), str)
_RENAMED: Final = {
    "change": ("changes",),
    "exit": ("exit_function",),
    "from": ("qmgr", "since"),
    "lake": ("place",),
    "link": ("links",),
    "map": ("fields",),
    "object": ("object_name", "objects", "puts"),
    "put": ("puts",),
    "script": ("scripts",),
    "set": ("settings",),
    "suite_parameter": ("suite_parameters",),
    "synthesize": ("seed",),
    "tag": ("tags",),
    "topology_map": ("topology_fields", "fields"),
    "topology_table": ("topology", "paths"),
}
"""The keywords that can stand for an option, if the function has none of the same name."""
_FLAGS: Final = {"true": True, "false": False}
_OPTION: Final = re.compile(
    r"""
    `clwl\ [^`]*` | \bclwl\ [a-z-]+\ (?:\S+\ ){0,2}--[a-z].*  # A command keeps its options.
    | (?<![^\s(`]) --(?P<name>[a-z]+(?:-[a-z]+)*) (?=[`.,:;)]*(?:\s|$))
      # A word in lower case is the rest of the sentence, except after these options.
      (?:\ (?:(?<=--engine\ )|(?<=--method\ )|(?<=--duplicates\ )
            |(?<=--feed\ )(?!and\ )(?=\S+\ (?:and\ )?--period)
            |(?![a-z]+[.,:;)]*(?:\s|$)|[-(]))
        (?P<value>'[^']*'|"[^"]*"|\S+?) (?=[`.,:;)]*(?:\s|$))
        (?P<others>(?:\ --(?P=name)\ [^\s`]+(?=[`\s]))*)  # A repeated option is a list.
      )?
    """,
    re.VERBOSE,
)


@contextmanager
def naming_keywords(keywords: Keywords) -> Iterator[None]:
    """Run a call of the API. Its errors, and `with_keywords` within it, name these keywords."""
    token = _OF_THE_CALL.set(keywords)
    try:
        yield
    except ClwlError as error:
        error.args = (with_keywords(str(error), keywords),)
        raise
    finally:
        _OF_THE_CALL.reset(token)


def current_keywords() -> Keywords:
    """Return the keywords of the API's function that is running."""
    return _OF_THE_CALL.get({})


def with_keywords(text: str, keywords: Keywords) -> str:
    """Replace options such as `--hops 8` with `hops=8`, unless there is no such keyword."""
    known = {**_OF_ANY_LAKE, **keywords}

    def replace(match: re.Match[str]) -> str:
        option = (match["name"] or "").replace("-", "_")
        if option == "json":
            return match[0].replace("--json", "to_json()")
        for keyword in (option, *_RENAMED.get(option, ())):
            if known.get(keyword) is bool:
                return match[0].replace(f"--{match['name']}", f"{keyword}=True", 1)
            if keyword in known:
                others = (match["others"] or "").split()[1::2]
                return f"{keyword}={_literal(match['value'] or '', *others)}"
        return match[0]

    return _OPTION.sub(replace, text)


def _literal(first: str, *others: str) -> str:
    if not others and re.fullmatch(r"|-?\d+(\.\d+)?|['\"].*", first):
        return first
    values = [value.strip("'\"") for value in (first, *others)]
    if all("=" in value for value in values):
        pairs = (value.split("=", 1) for value in values)
        return repr({key: _FLAGS.get(item, item) for key, item in pairs})
    return repr(values if others else first)
