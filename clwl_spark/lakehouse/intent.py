"""Store the assertions and maintenance windows that a job states, and say what that changes.

The rows of one name are an *intent*. A file replaces the intent of its name, and leaves the others.
"""

import json
import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from pathlib import Path
from typing import Final

import pyarrow as pa

from clwl_spark.errors import first_names
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.mq.text.plurals import counted
from clwl_spark.rows import Row
from clwl_spark.tables import ASSERTIONS, MAINTENANCE_WINDOWS
from clwl_spark.tables import columns as c
from clwl_spark.tables.intent import INTENT

_UNREPORTED: Final = "unreported_intent_changes"
"""The lake's property with the changes that no job has printed yet, so that a retry does."""
_SUFFIX: Final = re.compile(r"\.(ya?ml|json)$", re.IGNORECASE)


@dataclass(frozen=True)
class IntentRows:
    """One intent, as rows of the tables `assertions` and `maintenance_windows`.

    Attributes:
        files: the absolute paths of its files; none if an upgrade has carried it over.
        is_named: a file has the key `name`. The lake does not store this.
        feed: that of the job which stated it.
    """

    name: str
    assertions: Sequence[Row] = ()
    windows: Sequence[Row] = ()
    files: frozenset[str] = frozenset()
    is_named: bool = False
    feed: str = ""

    @property
    def identity(self) -> str:
        """The name without a suffix, so that `name: pay` means the intent of pay.yml."""
        return _SUFFIX.sub("", self.name)

    @property
    def terms(self) -> list[str]:
        """Each assertion and window, with all that decides a verdict."""
        assertions = (
            row["fact"] + _dates_text(row) + (" (warn)" if row["severity"] == "warn" else "")
            for row in self.assertions
        )
        windows = (f"the maintenance of {row[c.QMGR]}{_dates_text(row)}" for row in self.windows)
        return [*assertions, *windows]

    @property
    def subjects(self) -> dict[str, str]:
        """The fact of each of the `terms`. A window stands for itself."""
        facts = [row["fact"] for row in self.assertions]
        return dict(zip(self.terms, [*facts, *self.terms[len(facts) :]], strict=True))


def _dates_text(row: Row) -> str:
    return "".join(f" {limit} {row[limit]}" for limit in ("since", "until") if row[limit])


def stored_intents(lake: Lake) -> list[IntentRows]:
    """Return the intents that a lake keeps, by name."""
    if lake.memory is not None:  # No job runs on files in memory.
        return []
    assertions, windows = (
        lake.in_memory(table.name).sort_by("position").to_pylist()
        for table in (ASSERTIONS, MAINTENANCE_WINDOWS)
    )
    intents = []
    for name in sorted({row[INTENT] for row in (*assertions, *windows)}):
        own_assertions = [row for row in assertions if row[INTENT] == name]
        own_windows = [row for row in windows if row[INTENT] == name]
        rows = [*own_assertions, *own_windows]
        files = frozenset(row["file"] for row in rows if row["file"])
        intents.append(IntentRows(name, own_assertions, own_windows, files, feed=rows[0]["feed"]))
    return intents


def state_intents(lake: Lake, given: Sequence[IntentRows], feed: str) -> None:
    """Store the files of a job of a feed, and note what has changed for the job to report."""
    stored = {intent.identity: intent for intent in stored_intents(lake)}
    stated: dict[str, IntentRows] = {}
    for file in given:
        intent = replace(file, name=_name_in_lake(file, feed, stored), feed=feed)
        earlier = stated.get(intent.identity)
        stated[intent.identity] = _joined(earlier, intent) if earlier else intent

    others = [intent for identity, intent in stored.items() if identity not in stated]
    changes: list[str] = []
    for intent in stated.values():
        old = stored.get(intent.identity)
        replaced = [other for other in others if _succeeds(intent, other, is_new=old is None)]
        others = [other for other in others if other not in replaced]
        changes += _describe(intent, old, replaced, others)
        write_intent(lake, intent, [*filter(None, (old, *replaced))])
    if changes:
        lake.write_property(_UNREPORTED, json.dumps([*unreported_intent_changes(lake), *changes]))


def _name_in_lake(file: IntentRows, feed: str, stored: dict[str, IntentRows]) -> str:
    """Return a file's name, after that of its feed if another feed has a file of that name.

    Two teams can both call their file intent.yml, and would erase each other's every night.
    """
    if file.is_named or not feed:
        return file.name
    if f"{feed}/{file.identity}" in stored:
        return f"{feed}/{file.name}"
    namesake = stored.get(file.identity)
    if namesake is None or namesake.feed == feed or namesake.files & file.files:
        return file.name
    # Several feeds can have copies of one file, and so can a person who has stated it by hand.
    has_common_terms = not set(namesake.terms).isdisjoint(file.terms)
    is_copy = namesake.terms == file.terms or (has_common_terms and not namesake.feed)
    return file.name if is_copy else f"{feed}/{file.name}"


def _joined(first: IntentRows, second: IntentRows) -> IntentRows:
    """Return one intent for two files of one job that have the same name."""
    return replace(
        first,
        assertions=[*first.assertions, *second.assertions],
        windows=[*first.windows, *second.windows],
        files=first.files | second.files,
    )


def _succeeds(new: IntentRows, old: IntentRows, *, is_new: bool) -> bool:
    """Return whether a file takes the place of an intent that has another name."""
    loses_nothing = set(old.terms) <= set(new.terms)
    if not old.files:
        # An upgrade does not know the file's name. A file with only windows is not that file.
        is_only_windows = bool(new.windows) and not new.assertions
        return loses_nothing or (old.feed == new.feed and not is_only_windows)
    # The file has been renamed. Nothing is lost, even if that conclusion is wrong.
    is_same_job = old.feed == new.feed or not (old.feed and new.feed)
    has_moved = all(path in new.files or not _may_exist(path) for path in old.files)
    return is_new and is_same_job and has_moved and loses_nothing


def _may_exist(path: str) -> bool:
    try:
        return Path(path).exists()
    except OSError:
        return True


def _describe(
    new: IntentRows,
    old: IntentRows | None,
    replaced: Sequence[IntentRows],
    others: Sequence[IntentRows],
) -> Iterator[str]:
    """Yield a sentence for each difference that a file makes. `others` stay as they are."""
    earlier = [*filter(None, (old, *replaced))]
    if not earlier:
        parts = ((new.assertions, "assertion"), (new.windows, "maintenance window"))
        done = "stored " + " and ".join(counted(len(rows), noun) for rows, noun in parts if rows)
        sentence = f"{new.name}: {done if new.terms else 'there is nothing to withdraw'}."
        if others:
            names = first_names([other.name for other in others])
            sentence += f" The lake also keeps {names}, until a file of that name replaces it."
        if new.terms or others:
            yield sentence
        return
    yield from (f"{new.name}: it replaces {intent.name}." for intent in replaced)
    before = {term: subject for each in earlier for term, subject in each.subjects.items()}
    added = {term: subject for term, subject in new.subjects.items() if term not in before}
    for term in (term for term in before if term not in new.subjects):
        if successor := next((each for each in added if added[each] == before[term]), None):
            del added[successor]
            yield f"{new.name}: changed {term} to {successor}."
        else:
            yield f"{new.name}: withdrew {term}."
    yield from (f"{new.name}: added {term}." for term in added)


def write_intent(lake: Lake, intent: IntentRows, replaced: Sequence[IntentRows] = ()) -> None:
    """Store an intent in place of some others, in one commit."""
    stated_at = datetime.now(UTC)
    if len(replaced) == 1 and replaced[0].terms == intent.terms:
        stated_at = [*replaced[0].assertions, *replaced[0].windows][0]["stated_at"]
    common = {INTENT: intent.name, "feed": intent.feed, "stated_at": stated_at}
    names = [intent.name, *(old.name for old in replaced)]
    with lake.deferring_commits():
        for table, rows in ((ASSERTIONS, intent.assertions), (MAINTENANCE_WINDOWS, intent.windows)):
            numbered = [row | common | {"position": number} for number, row in enumerate(rows, 1)]
            new_rows = pa.Table.from_pylist(numbered, lake.arrow_schema(table.name))
            lake.replace(table.name, new_rows, INTENT, names)


def unreported_intent_changes(lake: Lake) -> list[str]:
    """Return what has changed since a job last gave its verdict."""
    changes: list[str] = json.loads(lake.read_property(_UNREPORTED, is_fresh=True) or "[]")
    return changes


def mark_intent_reported(lake: Lake) -> None:
    lake.write_property(_UNREPORTED, "[]")
