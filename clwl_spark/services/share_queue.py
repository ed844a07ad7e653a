"""Simulate how a queue-sharing group distributes the messages of a shared queue."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Final

from clwl_spark.analyses.shared_queue.group import SharingGroupError, make_group, read_entries
from clwl_spark.analyses.shared_queue.members import members_of
from clwl_spark.analyses.shared_queue.simulation import SharingResult, simulate_group
from clwl_spark.errors import UsageError
from clwl_spark.mq import jms
from clwl_spark.services.context import Context, TableAccess
from clwl_spark.tables import SNAPSHOTS

_TOP_LEVEL: Final = ("queue", "messages", "runs", "seed", "confidence")
_OF_PUTTERS: Final = ("persistent", "syncpoint")
_MEMBERS: Final = "queue_managers"
_PUTTERS: Final = "putters"
Entries = dict[str, Any]

FOOTPRINT: Final = TableAccess(needs=SNAPSHOTS.name)


@dataclass(frozen=True, slots=True)
class ShareQueueOptions:
    """The options of `clwl share-queue`. They take precedence over the `scenario` file.

    `get`, `put` and `busy` map queue managers to numbers. For several putting applications on one
    queue manager, pass `put` as (queue manager, rate) pairs.
    """

    scenario: Path | None = None
    group: str | None = None
    queue: str | None = None
    get: Mapping[str, int] = field(default_factory=dict)
    put: Mapping[str, float] | Sequence[tuple[str, float]] = ()
    busy: Mapping[str, float] = field(default_factory=dict)
    service_ms: float | None = None
    persistent: float | None = None
    syncpoint: float | None = None
    snapshot: str | None = None
    messages: int | None = None
    runs: int | None = None
    seed: int | None = None
    confidence: float | None = None
    entries: Entries = field(init=False, repr=False, compare=False)

    def __post_init__(self) -> None:
        object.__setattr__(self, "entries", _merged(self))

    @property
    def is_named(self) -> bool:
        """Whether both the group and the queue are named, so that a lake can be searched."""
        return bool(self.entries.get("name") and self.entries.get("queue"))

    def check_lookup(self) -> None:
        """Raise `UsageError` unless the group's members can be looked up in a lake."""
        if not self.is_named:
            raise UsageError(
                "to look up a shared queue in a lake, specify both --group QSG and --queue Q"
            )


def share_queue(context: Context | None, options: ShareQueueOptions) -> SharingResult:
    """Simulate the group. With a context, its members are read from the lake."""
    entries = options.entries
    if context is not None:
        options.check_lookup()
        members = members_of(context.source, entries["name"], entries["queue"], options.snapshot)
        entries = entries | {_MEMBERS: _member_entries(members, entries)}
    elif options.snapshot is not None:
        raise UsageError("--snapshot requires a lake; add --lake DIR")
    return simulate_group(make_group(entries, str(options.scenario or "share-queue")))


def _merged(options: ShareQueueOptions) -> Entries:
    """Merge the scenario file with the options, which take precedence. Values are not checked."""
    if options.scenario is None and not (options.get and options.put):
        raise UsageError(
            "no applications to simulate; specify --scenario FILE, or both --get QM=N and "
            "--put QM=RATE"
        )
    entries = read_entries(options.scenario) if options.scenario else {}
    given = {name: getattr(options, name) for name in _TOP_LEVEL} | {"name": options.group}
    given["queue"] = options.queue and jms.queue_name(options.queue)
    entries |= {name: value for name, value in given.items() if value is not None}
    members = {str(x.get("name")): dict(x) for x in _tables(entries, _MEMBERS, options)}
    putters = [dict(x) for x in _tables(entries, _PUTTERS, options)]
    if options.put:
        rates = options.put.items() if isinstance(options.put, Mapping) else options.put
        putters = [{"queue_manager": qmgr, "rate": rate} for qmgr, rate in rates]
    if len(members) == len(entries.get(_MEMBERS, ())):  # duplicate names are rejected later
        _change_members(members, putters, options)
        entries[_MEMBERS] = list(members.values())
    entries[_PUTTERS] = [x | _not_none(options, _OF_PUTTERS) for x in putters]
    return entries


def _change_members(
    members: dict[str, Entries], putters: list[Entries], options: ShareQueueOptions
) -> None:
    """Apply the options to the members, adding those that only --get or --put names."""
    for qmgr, getters in options.get.items():
        members.setdefault(qmgr, {"name": qmgr})["getters"] = getters
    if options.put:
        for putter in putters:
            members.setdefault(putter["queue_manager"], {"name": putter["queue_manager"]})
    for qmgr, share in options.busy.items():
        if qmgr not in members:
            raise UsageError(
                f"--busy {qmgr}={share:g} has no effect, because no application gets or puts on "
                f"{qmgr}; check the name, or add one with --get or --put"
            )
        members[qmgr]["busy"] = share
    for member in members.values():
        member.update(_not_none(options, ("service_ms",)))


def _member_entries(members: Sequence[str], entries: Entries) -> list[Entries]:
    """Return the lake's members, each with its entry from the scenario or options."""
    known = {str(member.get("name")): member for member in entries[_MEMBERS]}
    strange = next((name for name in known if name not in members), None)
    if strange is not None:
        raise SharingGroupError(
            f"{strange} is not a member of queue-sharing group {entries['name']} "
            f"({', '.join(members)}); remove it or correct the name"
        )
    return [known.get(name, {"name": name}) for name in members]


def _tables(entries: Entries, key: str, options: ShareQueueOptions) -> list[Entries]:
    tables = entries.get(key, [])
    if not isinstance(tables, list) or not all(isinstance(x, dict) for x in tables):
        raise SharingGroupError(
            f"{options.scenario}: {key} must be a list of TOML tables; write each entry "
            f"under [[{key}]]"
        )
    return tables


def _not_none(options: ShareQueueOptions, names: Sequence[str]) -> Entries:
    values = {name: getattr(options, name) for name in names}
    return {name: value for name, value in values.items() if value is not None}
