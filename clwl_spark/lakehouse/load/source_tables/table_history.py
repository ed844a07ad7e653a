"""What the commits of a source table have done since its last load, on plain values.

Sources: "Delta Transaction Log Protocol": add and remove file. Delta Lake's manual: table history.

A commit "writes rows" if its files can hold new ones, which those of a compaction or a DELETE
cannot.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from enum import Enum, auto
from typing import NamedTuple

from clwl_spark.lakehouse.store.delta_log import (
    Actions,
    Commit,
    CommitInfo,
    classify_actions,
    classify_history_row,
    commit_info,
    operation_metric,
)


class Effect(Enum):
    """What a commit does to the table's rows.

    Attributes:
        NONE: nothing, as in a compaction.
        EDIT: it changes rows and may add some, but removes none.
        REPLACE: it may remove and add any rows, as an overwrite or a RESTORE does.
    """

    NONE = auto()
    APPEND = auto()
    DELETE = auto()
    EDIT = auto()
    REPLACE = auto()


class Change(NamedTuple):
    """One commit. `inserted` is its number of new rows; None = unknown."""

    effect: Effect
    inserted: int | None = None

    @classmethod
    def of_actions(cls, actions: Actions) -> "Change":
        """Classify a commit from the actions in its log file."""
        commit = classify_actions(actions)
        removals = (action["remove"] for action in actions if "remove" in action)
        if commit.changes_rows and not any(file.get("dataChange", True) for file in removals):
            # The actions show this, whatever the writer calls its operation.
            return cls(Effect.APPEND, commit.new_rows)
        return cls._of(commit, commit_info(actions))

    @classmethod
    def of_history_row(cls, info: CommitInfo) -> "Change":
        """Classify a commit from its row in DESCRIBE HISTORY."""
        return cls._of(classify_history_row(info), info)

    @classmethod
    def _of(cls, commit: Commit, info: CommitInfo) -> "Change":
        if not commit.changes_rows:
            return cls(Effect.NONE, 0)
        if commit.is_append:
            return cls(Effect.APPEND, commit.new_rows)
        # The commit is an UPDATE or a MERGE.
        if commit.edits_rows:
            # An UPDATE removes no row, and a MERGE reports how many it has removed.
            deleted = operation_metric(info, "numtargetrowsdeleted")
            keeps_all = info.get("operation") == "UPDATE" or deleted == 0
            return cls(Effect.EDIT if keeps_all else Effect.REPLACE, commit.new_rows)
        # Any other commit removes rows. It is a plain DELETE only if it is known to add none.
        return cls(Effect.DELETE if commit.new_rows == 0 else Effect.REPLACE, commit.new_rows)


class Run(NamedTuple):
    """Consecutive commits that write rows: the versions from `after` + 1 to `last`.

    Version `last` still has all the rows that they wrote.
    """

    after: int
    last: int
    only_appends: bool


@dataclass(frozen=True)
class History:
    """The changes after the loaded version, by version."""

    changes: Mapping[int, Change]

    @property
    def only_appends(self) -> bool:
        return self._effects <= {Effect.NONE, Effect.APPEND}

    @property
    def rewrites_rows(self) -> bool:
        """Whether the written files may hold old rows next to new ones."""
        return bool(self._effects & {Effect.EDIT, Effect.REPLACE})

    @property
    def _effects(self) -> set[Effect]:
        return {change.effect for change in self.changes.values()}

    @property
    def inserted(self) -> int | None:
        """The number of new rows that the commits report; None = some do not."""
        counts = [change.inserted for change in self.changes.values()]
        return None if None in counts else sum(filter(None, counts))

    @property
    def runs(self) -> list[Run]:
        """The commits that write rows, grouped into runs of consecutive ones.

        A compaction or a DELETE ends a run and belongs to none, because its files have no new rows.
        A commit that may replace rows starts a new run.
        """
        runs: list[Run] = []
        for version, change in sorted(self.changes.items()):
            if change.effect in (Effect.NONE, Effect.DELETE):
                continue
            is_append = change.effect == Effect.APPEND
            follows_run = bool(runs) and runs[-1].last == version - 1
            if follows_run and change.effect != Effect.REPLACE:
                run = runs[-1]
                runs[-1] = Run(run.after, version, run.only_appends and is_append)
            else:
                runs.append(Run(version - 1, version, is_append))
        return runs

    @property
    def before_removals(self) -> list[int]:
        """The versions just before each commit that may remove rows which were never loaded.

        For example, if version 5 appends rows and version 6 deletes some, version 5 is listed. It
        is the last one that certainly has those rows.
        """
        versions = []
        has_new_rows = False
        for version, change in sorted(self.changes.items()):
            if has_new_rows and change.effect in (Effect.DELETE, Effect.REPLACE):
                versions.append(version - 1)
                has_new_rows = False
            if change.effect not in (Effect.NONE, Effect.DELETE):
                has_new_rows = True
        return versions
