"""Files that people write by hand. They are small, and never a pipe or device that may not end."""

import errno
import re
import tomllib
from pathlib import Path
from typing import Any, Final

from clwl_spark.errors import UsageError
from clwl_spark.mq.text import limits
from clwl_spark.mq.text.cleaning import clean
from clwl_spark.mq.text.encoding import decode, encoding_problem, is_binary

_NO_FILE: Final = (errno.EINVAL, errno.EISDIR)
"""The errors for a pipe or device, and for a folder."""
_LONG_DOTTED_KEY: Final = re.compile(
    rf"""(?:\.[ \t]*+(?:[\w-]++|"(?>(?:[^"\\\n]|\\.)*)"|'[^'\n]*+')[ \t]*+){{{limits.NESTING}}}"""
)
"""Checked before parsing, because tomllib needs quadratic time and memory for such a key."""


def read_small_text(path: Path, longest: int = limits.HANDWRITTEN_BYTES) -> str:
    """Read a hand-written file in UTF-8 or UTF-16, without artifacts of copy and paste.

    Raises:
        OSError: it cannot be read, is not a regular text file, or has more than `longest` bytes.
    """
    if path.exists() and not path.is_file() and not path.is_dir():
        raise OSError(errno.EINVAL, "it is a pipe or a device, not a regular file")
    with path.open("rb") as file:
        data = file.read(longest + 1)
    if len(data) > longest:
        raise OSError(errno.EFBIG, f"the file is longer than {longest:,} bytes")
    text = decode(data)
    if "\0" in text and is_binary(text):
        raise OSError(errno.EILSEQ, "the file contains binary data, not plain text")
    if encoding_problem(data):
        raise OSError(errno.EILSEQ, "the file is neither UTF-8 nor UTF-16; save it as UTF-8")
    return clean(text)


def read_toml(path: Path) -> tuple[dict[str, Any], str]:
    """Return the values of a TOML file, and its text. Any problem raises `UsageError`."""
    try:
        text = read_small_text(path, limits.TOML_BYTES)
        values = _parse_toml(text)
    except OSError as error:
        why = "not a regular file" if error.errno in _NO_FILE else error.strerror
        raise UsageError(f"{path}: {why}; specify a TOML file") from error
    except ValueError as error:  # Invalid TOML, or a number with too many digits.
        raise UsageError(f"{path} is not valid TOML: {error}") from error
    except RecursionError as error:
        raise UsageError(
            f"{path} is not valid TOML: {limits.TOO_DEEP}. Check that this is the right file"
        ) from error
    return values, text


def _parse_toml(text: str) -> dict[str, Any]:
    if _LONG_DOTTED_KEY.search(text):
        raise RecursionError
    values = tomllib.loads(text)
    _check_depth(values)
    return values


def _check_depth(value: object, depth: int = 0) -> None:
    if depth > limits.NESTING:
        raise RecursionError
    below = value.values() if isinstance(value, dict) else value if isinstance(value, list) else ()
    for part in below:
        _check_depth(part, depth + 1)
