"""Local paths and URIs, and the removal of secrets from them and from any text that is shown."""

import os
import posixpath
import re
import stat
from collections.abc import Iterable
from dataclasses import dataclass
from pathlib import Path, PurePath, PurePosixPath
from typing import Final

from clwl_spark.errors import UsageError

_URI: Final = re.compile(r"\w[\w+.-]+:/")
_SCHEMES: Final = {
    "s3": "s3",
    "s3a": "s3",
    "abfs": "azure",
    "abfss": "azure",
    "gs": "gs",
}
"""Object stores that delta-rs, Arrow and Sail all know, by the scheme of their URIs."""
_PLAIN: Final = re.compile(r"[\w./=@+:-]*", re.ASCII)
COPIES_PREFIX: Final = "clwl-store-copies-"
_COPY: Final = re.compile(rf".*?/{COPIES_PREFIX}\w+/({'|'.join(_SCHEMES)})/(.*)", re.DOTALL)


@dataclass(frozen=True, slots=True)
class StorePath:
    """A file or folder in an object store. `Path` would drop a slash of its URI."""

    uri: str

    def __str__(self) -> str:
        return self.uri

    def __truediv__(self, name: str) -> "StorePath":
        return StorePath(join_path(self.uri, name))


Location = Path | StorePath


def is_uri(location: str) -> bool:
    return _URI.match(location) is not None


def local_path(argument: str | Path) -> Path:
    """Convert an argument to a local path. Reject a URI, and a blank (an unset variable)."""
    if argument == "":
        raise UsageError("the path is empty: specify a path, or . for the current folder")
    if is_uri(str(argument)):
        raise UsageError(
            f"{str(argument).partition(':')[0]}://… is a URI, but this option needs a local path. "
            "Copy the files to or from the store yourself"
        )
    return Path(argument)


def parse_location(text: str) -> Location:
    if not is_uri(text):
        return local_path(text)
    scheme, _, rest = text.partition(":")
    if not is_store(text) or split_store_uri(text)[0].endswith("://"):
        raise UsageError(
            f"cannot use this {scheme}: URI. Specify a local path, or SCHEME://BUCKET/PATH with "
            f"one of the schemes {', '.join(_SCHEMES)}"
        )
    if has_credentials(text):
        raise UsageError(
            f"the {scheme}://… URI has credentials, a query or a fragment. Remove them, and set "
            "the credentials in the environment"
        )
    return StorePath(normalize_store_uri(f"{scheme.lower()}:{rest}"))


def parse_locations(arguments: Iterable[str]) -> list[Location]:
    return [parse_location(argument) for argument in arguments]


def parse_output_folder(argument: str) -> Location:
    """Convert an option that names a folder to write to. A blank is the current folder."""
    return parse_location(argument or ".")


def copy_path(copies: Path, uri: str) -> Path:
    """Return where an object is copied to, in a temporary folder named with COPIES_PREFIX."""
    return copies / uri.replace("://", "/", 1)


def source_name(path: str | PurePath) -> str:
    """Return a path as users know it: the URI for a `copy_path`, or else the path itself."""
    copy = _COPY.fullmatch(str(path).replace(os.sep, "/"))
    return f"{copy[1]}://{copy[2]}" if copy else str(path)


def store_kind(location: str) -> str:
    """Return the kind of object store that a location is in: s3, azure or gs; '' if none."""
    scheme, colon, _ = location.partition("://")
    return _SCHEMES.get(scheme.lower(), "") if colon else ""


def is_store(location: str) -> bool:
    return store_kind(location) != ""


def is_plain_uri(location: str) -> bool:
    """Return whether a URI has only ASCII letters, digits and the characters `_./=@+:-`."""
    return _PLAIN.fullmatch(location) is not None


def join_path(folder: str, *names: str) -> str:
    if is_uri(folder):
        return "/".join([folder.rstrip("/"), *names])
    return str(Path(folder, *names))


def absolute(folder: str) -> str:
    """Make a local path absolute. A URI stays as it is."""
    return folder if is_uri(folder) else str(Path(folder).absolute())


def normalize_store_uri(location: str) -> str:
    """Remove `//`, `.` and `..` from an object store's URI. Other locations stay as they are."""
    if not is_store(location):
        return location
    root, below = split_store_uri(location)
    return root + posixpath.normpath(f"/{below}").rstrip("/")


def base_name(location: str) -> str:
    return PurePosixPath(location).name


def split_store_uri(location: str) -> tuple[str, str]:
    """Split a store's URI into its root and its path: (s3://bucket, folder/file)."""
    scheme, _, rest = location.partition("://")
    bucket, _, below = rest.partition("/")
    return f"{scheme}://{bucket}", below.strip("/")


def has_credentials(location: str) -> bool:
    """Return whether a URI has user:password@, a query or a fragment.

    The part before the @ of `abfss://container@account…` is a container's name.
    """
    if not is_uri(location):
        return False
    rest = location.partition("://")[2]
    user, at, _ = rest.rpartition("@")
    has_user = bool(at) and (":" in user or (store_kind(location) == "s3" and "/" not in user))
    return has_user or "?" in rest or "#" in rest


HIDDEN: Final = "***"
_SECRET_VARIABLE: Final = re.compile(
    r"SECRET|TOKEN|PASSWORD|PASSWD|_SAS\b|SAS_KEY|ACCESS_KEY|ACCOUNT_KEY|SERVICE_ACCOUNT_KEY|CREDENTIAL"
)
"""Matches the names of environment variables whose values are secrets."""
_SHORTEST: Final = 6
"""A shorter value would hide ordinary words."""
_ENDS: Final = (
    r"(?:secret|password|passwd|token|credential|signature|secret[_.-]?(?:access[_.-]?)?key|"
    r"(?:account|access|private)[_.-]?key)"
)
"""How the name of something secret ends."""
_NOT_PROSE: Final = (
    r"(?!:(?-i:\d+:(?:\d+:)? | (?:[a-z]{1,5}|No|Is|Not|Permission|cannot|column|correct|expected|"
    r"invalid|missing|remove|unknown) ))"
)
"""After a file or object name that ends like a secret's, a line number or a sentence may follow."""
_DESCRIBING: Final = ("_FILE", "_DIR", "_PATH", "_HELPER", "_PROVIDER", "_SOURCE", "_TYPE", "_NAME")
"""Endings of variables that say where a secret is, not what it is."""
_SECRET_PATTERNS: Final = (
    (re.compile(r"(\w[\w+.-]*://)[^/\s:@]*:[^\s@]+@"), rf"\1{HIDDEN}@"),
    (
        re.compile(rf"(?i)({_ENDS}[\"']?{_NOT_PROSE}\s*[=:]\s*[\"']?)[^\s\"'&,;)}}\]>]+"),
        rf"\1{HIDDEN}",
    ),
    (re.compile(r"(?i)([?&](?:sig|se|sp|sv|skoid)=)[^\s&\"']+"), rf"\1{HIDDEN}"),
    (re.compile(r"(?i)(authorization\s*[:=]\s*)(?:\w[\w-]*\s+)?[^\s\"']+"), rf"\1{HIDDEN}"),
    (re.compile(r"\b(?:AKIA|ASIA)[A-Z0-9]{12,}\b"), HIDDEN),
    (
        re.compile(
            r"-----BEGIN [A-Z ]*PRIVATE KEY-----.*?(?:-----END [A-Z ]*PRIVATE KEY-----|\Z)",
            re.DOTALL,
        ),
        HIDDEN,
    ),
)


def without_secrets(text: str) -> str:
    """Replace the secrets in a text with ***.

    These are the values of secret environment variables, passwords in URIs, `secret…=` values, the
    signatures of signed URLs, and private keys.
    """
    for value in sorted(_secret_values(), key=len, reverse=True):
        # A password that is an ordinary word must not be cut out of longer words.
        is_word = value.isalpha() and value.islower()
        whole = rf"(?<![a-z]){value}(?![a-z])" if is_word else re.escape(value)
        text = re.sub(whole, HIDDEN, text)
    for pattern, instead in _SECRET_PATTERNS:
        text = pattern.sub(instead, text)
    return text


def _secret_values() -> set[str]:
    return {
        value
        for name, value in os.environ.items()
        if len(value) >= _SHORTEST
        and _SECRET_VARIABLE.search(name.upper())
        and not name.endswith(_DESCRIBING)
    }


def local_mode(path: str | Path) -> int:
    """Return a local path's `st_mode`, or 0 if it does not exist.

    Any other `OSError` is raised. `Path.exists` and its like return False for those in Python 3.14,
    so a table that the user may not read would count as empty.
    """
    try:
        return Path(path).stat().st_mode
    except (FileNotFoundError, NotADirectoryError):
        return 0


def is_local_folder(path: str | Path) -> bool:
    return stat.S_ISDIR(local_mode(path))


def is_local_file(path: str | Path) -> bool:
    return stat.S_ISREG(local_mode(path))
