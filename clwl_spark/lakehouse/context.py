"""An open lake with its settings, a progress callback and its caches."""

import shlex
from collections.abc import Callable, Hashable, Sequence
from dataclasses import dataclass, field, replace
from typing import Any, Final, Self, TypeVar
from zoneinfo import ZoneInfo

import structlog

from clwl_spark.engines import Engine, session_engine
from clwl_spark.errors import UsageError
from clwl_spark.lakehouse.runs.runs import newest_run
from clwl_spark.lakehouse.store.history import table_states
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.periods import TIMED_TABLES
from clwl_spark.lakehouse.store.zone import lake_zone
from clwl_spark.logs import OnProgress, ignore_progress
from clwl_spark.mq.algorithm.rules import NEWEST, Semantics
from clwl_spark.routing.planning.plans import RuleSet
from clwl_spark.rules.exit import load_exit
from clwl_spark.settings import Settings, with_rules
from clwl_spark.snapshots.catalog import (
    lake_semantics,
    run_semantics,
    select_snapshot,
    snapshot_catalog,
)
from clwl_spark.snapshots.snapshot import Memo
from clwl_spark.snapshots.table_source import MemoryTables, TableSource
from clwl_spark.tables import (
    MESSAGES,
    RUNS,
    SNAPSHOT_CHANGES,
    SNAPSHOT_CONTENT,
    SNAPSHOTS,
    XMITQ_LINKS,
)
from clwl_spark.tables.timestamps import from_epoch_micros, to_epoch_micros
from clwl_spark.time_options import ALL_TIME, TimeOption, TimeSpan, parse_time_option

_Cache = TypeVar("_Cache")
_Result = TypeVar("_Result")
_MAX_RESULTS: Final = 16
SNAPSHOT_TABLES: Final = tuple(
    table.name for table in (SNAPSHOTS, SNAPSHOT_CHANGES, *SNAPSHOT_CONTENT)
)
TRAFFIC_TABLES: Final = (*SNAPSHOT_TABLES, MESSAGES.name, RUNS.name, XMITQ_LINKS.name)
"""The tables that decide the paths of a lake's messages."""


@dataclass(frozen=True, slots=True)
class _CachedResults:
    by_key: Memo = field(default_factory=lambda: Memo(_MAX_RESULTS))


@dataclass(frozen=True, slots=True)
class Context:
    """An open lake, as commands and analyses use it.

    Attributes:
        source: its tables. With `--files`, or after a simulated change, they are in memory.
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
        """The `Lake` object that reads and writes the tables; read-only if they are in memory."""
        return Lake.of(self.source)

    @property
    def engine(self) -> Engine:
        """The engine that the lake's session runs on."""
        return session_engine(self.source.spark)

    @property
    def zone(self) -> ZoneInfo:
        """The time zone of the lake's dates."""
        return lake_zone(self.source)

    @property
    def arguments(self) -> list[str]:
        """The `clwl` options (`--lake`, `--catalog` or `--files`) that open the same data."""
        memory = self.lake.memory
        if isinstance(memory, MemoryTables):
            return [*memory.arguments]
        return [self.lake.option, self.settings.lake or self.settings.catalog or self.lake.root]

    def during(self, span: TimeSpan) -> Self:
        """Return a copy that reads only the puts of a period. It shares the caches.

        A span without limits leaves the context as it is.
        """
        return replace(self, source=self.lake.during(span)) if span else self

    def for_all_time(self) -> Self:
        """Return a copy that reads all puts again."""
        return replace(self, source=replace(self.lake, span=ALL_TIME)) if self.lake.span else self

    def command_line(self, command: str, *arguments: str) -> str:
        """Return a `clwl` command on the same lake, quoted for a shell."""
        return shlex.join(["clwl", command, *self.arguments, *arguments])

    def cache(self, kind: type[_Cache]) -> _Cache:
        """Return the cache object of class `kind`, created once for a context and its copies."""
        if kind not in self._caches:
            # If two threads get here at once, `setdefault` makes both use the same object.
            self._caches.setdefault(kind, kind())
        found: _Cache = self._caches[kind]
        return found

    def cached(
        self, key: Hashable, tables: Sequence[str], compute: Callable[[], _Result]
    ) -> _Result:
        """Return the result of `compute`, cached in long-lived use until a given table changes.

        Threads that ask for the same key at once share one computation. The least recently used
        results are dropped. Nothing is kept if a table shows no versions.
        """
        versions = table_states(self.source, tables) if self.is_long_lived else None
        if versions is None or self.lake.leaves_out_puts:
            return compute()
        # These tables are filtered by the context's period, so each period has its own result.
        if TIMED_TABLES.intersection(tables):
            key = (key, self.lake.span)
        # Each key keeps only one result, that for the tables' latest versions.
        result_by_versions = self.cache(_CachedResults).by_key.get(key, lambda: Memo(1))
        return result_by_versions.get(versions, compute)

    def using(self, *, exit_function: str | None = None, algorithm: str | None = None) -> Self:
        """Return a copy with another workload exit or algorithm; None keeps the setting.

        Raises:
            SettingsError: `allowed_modules` does not allow the exit's module.
            UsageError: the algorithm is unknown.
        """
        return replace(self, settings=with_rules(self.settings, exit_function, algorithm))

    def snapshot(self, name: str | None = None, at: TimeOption | None = None) -> str:
        """Return the snapshot of that name, or in force at that time, or else the latest valid one.

        If the period has an end, the default is the last snapshot in effect before that.

        Raises:
            UsageError: both are given, or the time is invalid.
            MissingSnapshotError: there is no such snapshot.
            MissingLakeError: the lake has no snapshots.
        """
        # By default, take the snapshot of the period's last microsecond. `until` itself is not part
        # of the period.
        if name is None and at is None and self.lake.span.until:
            starts = [snapshot.valid_from for snapshot in snapshot_catalog(self.source).refs]
            # A period that ends before every snapshot has no puts, and gets the first one.
            at = from_epoch_micros(max([to_epoch_micros(self.lake.span.until) - 1, *starts[:1]]))
        if at is None:
            return select_snapshot(self.source, name)
        if name is not None:
            raise UsageError("--snapshot and --at cannot be combined; specify only one")
        return select_snapshot(self.source, None, parse_time_option("--at", at))

    def semantics(self) -> Semantics:
        """Return the workload algorithm variant to use: as configured, else as last routed."""
        return self.settings.wanted.or_those(lake_semantics(self.source))

    def rule_set(self) -> RuleSet:
        """Return the workload algorithm variant and the configured cluster workload exit."""
        return RuleSet(self.semantics(), load_exit(self.settings.exit))

    def routed_rule_set(self) -> RuleSet:
        """Return the algorithm variant of the last routing run, with the configured exit.

        A warning is logged if that run used another cluster workload exit.
        """
        last = newest_run(self.lake)
        routed_exit = (last or {}).get("exit_function")
        configured_exit = self.settings.exit
        # None means that no run has recorded its exit. A run without an exit has a blank.
        if routed_exit not in (None, configured_exit):
            why = (
                "the messages were routed with a different workload exit, so these results may "
                "differ; pass that one with --exit"
            )
            structlog.get_logger().warning(
                "other exit", was=routed_exit, now=configured_exit, why=why
            )
        return RuleSet(run_semantics(last) if last else NEWEST, load_exit(configured_exit))
