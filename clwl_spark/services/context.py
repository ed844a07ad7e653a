"""What every service works with: a lake, its settings and a progress callback."""

from collections.abc import Collection, Sequence
from dataclasses import dataclass, field, replace
from typing import Any, Self, TypeVar

import structlog

from clwl_spark.errors import UsageError
from clwl_spark.logs import OnProgress, ignore_progress
from clwl_spark.mq.algorithm.rules import NEWEST, Semantics
from clwl_spark.mq.vocabulary import Algorithm
from clwl_spark.pipeline.ledger.runs import newest_run
from clwl_spark.planning.plans import RuleSet
from clwl_spark.rules.exit import load_exit
from clwl_spark.settings import Settings, refuse_module
from clwl_spark.snapshots.catalog import chosen_snapshot, semantics_in, semantics_of
from clwl_spark.snapshots.table_source import MemoryTables, TableSource
from clwl_spark.store.history import States, states_of
from clwl_spark.store.lake import Lake
from clwl_spark.tables import MESSAGES, RUNS, TOPOLOGY_TABLES
from clwl_spark.time_options import Moment, moment_of

_Cache = TypeVar("_Cache")


@dataclass(frozen=True, slots=True)
class TableAccess:
    """The tables that a use case reads and may write. They decide which engine runs it.

    A service declares a `FOOTPRINT`, or its options have a `footprint()` method.

    Attributes:
        reads: tables whose rows it reads.
        writes: tables that it may write.
        routes: whether it routes messages.
        is_much: it may handle many rows that no table contains yet, such as those of large files.
        scans_messages: it aggregates all of `messages`, which any engine can do at any size.
        needs: a table without which it has nothing to do. None if it creates what it needs,
            including a catalog's schema.
    """

    reads: Collection[str] = TOPOLOGY_TABLES
    writes: Sequence[str] = ()
    routes: bool = False
    is_much: bool = False
    scans_messages: bool = False
    needs: str | None = None

    @property
    def scans(self) -> list[str]:
        """The tables that it aggregates."""
        return [MESSAGES.name] if self.scans_messages else []


@dataclass(slots=True)
class _KnownSemantics:
    """The lake's semantics, and the version of `runs` that they were read from."""

    latest: tuple[States, Semantics] | None = None


@dataclass(frozen=True, slots=True)
class Context:
    """An open lake, as services see it.

    Attributes:
        source: its tables. With `--files`, or after a simulated change, they are in memory.
        settings: the settings in effect.
        progress: called with (stage, done, total) during long work.
        is_long_lived: more requests will follow, so it pays to compute ahead and cache.
    """

    source: TableSource
    settings: Settings
    progress: OnProgress = ignore_progress
    is_long_lived: bool = False
    _caches: dict[type, Any] = field(default_factory=dict, repr=False, compare=False)

    @property
    def lake(self) -> Lake:
        """The same tables as a lake, which is read-only if they are in memory."""
        return Lake.of(self.source)

    @property
    def arguments(self) -> list[str]:
        """The command-line arguments that name the same lake or files."""
        if isinstance(self.source, MemoryTables):
            return [*self.source.arguments]
        return [self.lake.option, self.settings.lake or self.settings.catalog or self.lake.root]

    def cache(self, kind: type[_Cache]) -> _Cache:
        """Return the one instance of `kind` that this context and its copies share."""
        if kind not in self._caches:
            self._caches.setdefault(kind, kind())
        found: _Cache = self._caches[kind]
        return found

    def using(self, *, exit_function: str | None = None, algorithm: str | None = None) -> Self:
        """Return a copy with another workload exit or algorithm; None keeps the setting.

        Raises:
            SettingsError: `allowed_modules` does not allow the exit's module.
            UsageError: the algorithm is unknown.
        """
        settings = self.settings
        if algorithm:
            if algorithm not in tuple(Algorithm):
                valid = ", ".join(Algorithm)
                raise UsageError(f"unknown algorithm {algorithm!r}. Valid values: {valid}")
            settings = settings.model_copy(update={"algorithm": str(algorithm)})
        if exit_function is not None:
            settings = settings.model_copy(update={"exit": exit_function})
            refuse_module(settings, "exit", "exit_function")
        return replace(self, settings=settings)

    def snapshot(self, name: str | None = None, at: Moment | None = None) -> str:
        """Return the snapshot of that name, or in force at that time, or else the latest valid one.

        Raises:
            UsageError: both are given, or the time is invalid.
            MissingSnapshotError: there is no such snapshot.
            MissingLakeError: the lake has no snapshots.
        """
        if at is None:
            return chosen_snapshot(self.source, name)
        if name is not None:
            raise UsageError("--snapshot and --at cannot be combined; specify only one")
        return chosen_snapshot(self.source, None, moment_of("--at", at))

    def semantics(self) -> Semantics:
        """Return the semantics for analysing a snapshot: those of the settings, else the lake's."""
        known, versions = self.cache(_KnownSemantics), states_of(self.source, [RUNS.name])
        if versions is None:
            return self.settings.wanted.or_those(semantics_of(self.source))
        latest = known.latest
        if latest is None or latest[0] != versions:
            latest = known.latest = versions, semantics_of(self.source)
        return self.settings.wanted.or_those(latest[1])

    def ladder(self) -> RuleSet:
        """Return the rules for analysing a snapshot, with the workload exit of the settings."""
        return RuleSet(self.semantics(), load_exit(self.settings.exit))

    def routed_by(self) -> RuleSet:
        """Return the rules that the lake was routed with, and warn if its exit was another one."""
        last = newest_run(self.lake) if self.source.exists(RUNS.name) else None
        was, now = (last or {}).get("exit_function"), self.settings.exit
        if was not in (None, now):
            why = (
                "the messages were routed with a different workload exit, so these results may "
                "differ; pass that one with --exit"
            )
            structlog.get_logger().warning("other exit", was=was, now=now, why=why)
        return RuleSet(semantics_in(last) if last else NEWEST, load_exit(now))
