"""Paths and URIs, and the removal of the secrets that they can contain."""

import os
import posixpath
import re
from pathlib import Path, PurePosixPath
from typing import Final

from clwl_spark.errors import UsageError

# MERGED places:
# Names of places: folders of this machine, URIs of object stores, and other URIs.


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


def is_uri(place: str) -> bool:
    """Whether a place is named by a URI; else it is a folder's path."""
    return _URI.match(place) is not None


def path_of(word: str | Path) -> Path:
    """A path of this machine; an empty text would be the current folder, a URI one called `s3:`.

    Raises:
        UsageError: it is empty, as a shell's variable that is not set, or a URI.
    """
    if word == "":
        raise UsageError("the path is empty: specify a path, or . for the current folder")
    if is_uri(str(word)):
        raise UsageError(
            f"{str(word).partition(':')[0]}://… is a URI, but this command needs a local path: "
            "only the lake's own tables can be in an object store. Copy the files to or from the "
            "store yourself"
        )
    return Path(word)


def store_kind(place: str) -> str:
    """The kind of object store that a place is in: s3, azure, gs; '' = it is in none."""
    scheme, colon, _ = place.partition("://")
    return _SCHEMES.get(scheme.lower(), "") if colon else ""


def is_store(place: str) -> bool:
    """Whether a place is in an object store that this process reads and writes itself."""
    return store_kind(place) != ""


def is_plain_uri(place: str) -> bool:
    """Whether no character of a URI has a meaning for any of those who read it."""
    return _PLAIN.fullmatch(place) is not None


def joined(folder: str, *names: str) -> str:
    """The place of something below a folder."""
    if is_uri(folder):
        return "/".join([folder.rstrip("/"), *names])
    return str(Path(folder, *names))


def absolute(folder: str) -> str:
    """A folder in full; a URI is."""
    return folder if is_uri(folder) else str(Path(folder).absolute())


def tidied(place: str) -> str:
    """A place in an object store without `//`, `.` and `..`, which no store knows; others stay."""
    if not is_store(place):
        return place
    root, below = parts_of(place)
    return root + posixpath.normpath(f"/{below}").rstrip("/")


def name_of(place: str) -> str:
    """The last part of a place."""
    return PurePosixPath(place).name


def parts_of(place: str) -> tuple[str, str]:
    """The root of an object store and what is below it: (s3://bucket, folder/file)."""
    scheme, _, rest = place.partition("://")
    bucket, _, below = rest.partition("/")
    return f"{scheme}://{bucket}", below.strip("/")


def has_credentials(place: str) -> bool:
    """Whether a URI says who asks, or with what: user:password@, or anything after a `?`.

    What stands before the @ of `abfss://container@account…` is a container's name.
    """
    if not is_uri(place):
        return False
    rest = place.partition("://")[2]
    user, at, _ = rest.rpartition("@")
    is_asking = bool(at) and (":" in user or (store_kind(place) == "s3" and "/" not in user))
    return is_asking or "?" in rest or "#" in rest


# MERGED secrets:
# Secrets taken out of what is said: on the screen, in logs and in errors.


HIDDEN: Final = "***"
_NAMED: Final = re.compile(
    r"SECRET|TOKEN|PASSWORD|PASSWD|_SAS\b|SAS_KEY|ACCESS_KEY|ACCOUNT_KEY|SERVICE_ACCOUNT_KEY|CREDENTIAL"
)
"""Variables of the environment whose values are secrets."""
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
_SAYS: Final = (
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
    """A text in which *** stands for what is secret.

    That are the values of variables of the environment that name one, and what is written as one:
    a password in a URI, `secret…=`, the signature of a signed URL, a private key.
    """
    for value in sorted(_values(), key=len, reverse=True):
        # A password that is an ordinary word must not be cut out of longer words.
        is_word = value.isalpha() and value.islower()
        whole = rf"(?<![a-z]){value}(?![a-z])" if is_word else re.escape(value)
        text = re.sub(whole, HIDDEN, text)
    for pattern, instead in _SAYS:
        text = pattern.sub(instead, text)
    return text


def _values() -> set[str]:
    """Values of the environment's variables that name a secret."""
    return {
        value
        for name, value in os.environ.items()
        if len(value) >= _SHORTEST
        and _NAMED.search(name.upper())
        and not name.endswith(_DESCRIBING)
    }
