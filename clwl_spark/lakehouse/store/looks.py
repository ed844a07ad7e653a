"""Avoid asking an object store or a catalog the same question about a table during one job.

Each read of a table asks whether its log has a next commit. A job reads a few tables hundreds of
times, and each request takes tens of milliseconds. So within `remembering_looks`:

- A file that exists is not looked for again, because Delta never changes one.
- A file that is missing, such as the next commit, is not looked for until `look_again`.
- Spark is not asked whether a table exists, or for its newest version, until `look_again`.

`look_again` is called at the start of each step, before and after each write, when a turn is taken,
and whenever any table turns out to have a new version. Between two calls, all reads therefore show
the lake as it was at one instant. To other writers, that is as if this process had read it all at
once and then paused, which they have to allow for anyway. Whoever waits for another writer, or
checks for one before a commit, calls `look_again` too. Only a query that Spark runs on a table can
show a later instant.

Nothing is remembered about the files in local folders, or by threads and processes that do not
inherit the job's context.
"""

from collections.abc import Callable, Hashable, Iterator, Sequence
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import dataclass, field
from typing import Any, Final, TypeVar, cast

from clwl_spark.spark.filesystem.files import fingerprint, first_missing, read_text
from clwl_spark.spark.filesystem.locations import is_store

_Answer = TypeVar("_Answer")


@dataclass(slots=True, eq=False)
class _Looks:
    """What one job has seen of the files in object stores, by their URIs, and Spark's answers."""

    fingerprints: dict[str, tuple[object, ...]] = field(default_factory=dict)
    texts: dict[str, str] = field(default_factory=dict)
    data_files: set[str] = field(default_factory=set)
    missing: set[str] = field(default_factory=set)
    answers: dict[Hashable, Any] = field(default_factory=dict)


_JOB_LOOKS: Final[ContextVar[_Looks | None]] = ContextVar("looks", default=None)
_ALL_LOOKS: Final[list[_Looks]] = []
"""The memories of all running jobs. A write in one thread must be noticed by the others too."""


@contextmanager
def remembering_looks() -> Iterator[None]:
    """Remember what the block sees of tables in object stores and catalogs."""
    looks = _Looks()
    _ALL_LOOKS.append(looks)
    token = _JOB_LOOKS.set(looks)
    try:
        yield
    finally:
        _JOB_LOOKS.reset(token)
        _ALL_LOOKS.remove(looks)


def look_again() -> None:
    """Make the next read of each table see all commits that have been made until now."""
    for looks in _ALL_LOOKS:
        # The set is replaced, not cleared. Another thread may be waiting for the store's answer,
        # which can be out of date by now. It then adds that answer to the discarded set.
        looks.missing = set()
        looks.answers = {}


def seen_answer(question: Hashable, ask: Callable[[], _Answer]) -> _Answer:
    """Return Spark's answer about a table's newest version, which holds until `look_again`."""
    looks = _JOB_LOOKS.get()
    if looks is None or looks not in _ALL_LOOKS:
        return ask()
    answers = looks.answers  # This is taken before the request; see `look_again`.
    if question not in answers:
        answers[question] = ask()
    return cast("_Answer", answers[question])


def _looks_for(file: str) -> _Looks:
    """Return the job's memory. For a local file, or outside a job, return a throwaway one."""
    looks = _JOB_LOOKS.get()
    # A copy of the context can outlive its job, so the job must still be listed as running.
    if looks in _ALL_LOOKS and is_store(file):
        return looks
    return _Looks()


def seen_fingerprint(file: str) -> tuple[object, ...] | None:
    """Return the `fingerprint` of a file in a Delta log; None if it is missing."""
    looks = _looks_for(file)
    missing = looks.missing  # This is taken before the request; see `look_again`.
    if file in missing:
        return None
    file_fingerprint = looks.fingerprints.get(file) or fingerprint(file)
    if file_fingerprint is None:
        missing.add(file)
    else:
        looks.fingerprints[file] = file_fingerprint
    return file_fingerprint


def seen_text(commit_file: str) -> str:
    """Return the text of a commit file. A job fetches each one from an object store only once."""
    texts = _looks_for(commit_file).texts
    if commit_file not in texts:
        texts[commit_file] = read_text(commit_file)
    return texts[commit_file]


def has_all_files(data_files: Sequence[str]) -> bool:
    """Return whether all of these data files of one table exist."""
    if not data_files:
        return True
    seen_files = _looks_for(data_files[0]).data_files
    unseen_files = [file for file in data_files if file not in seen_files]
    if first_missing(unseen_files):
        return False
    seen_files.update(data_files)
    return True
