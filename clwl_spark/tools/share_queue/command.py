"""`clwl share-queue`: simulate how a queue-sharing group distributes a shared queue's messages."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final, TypeVar

from clwl_spark.cli.base.options import Options, TextParts, flag
from clwl_spark.cli.base.runner import Common, execute, load_settings, open_screen, print_result
from clwl_spark.errors import UsageError
from clwl_spark.mq import jms
from clwl_spark.mq.text.lists import other_than
from clwl_spark.rows import without_nulls

if TYPE_CHECKING:
    from clwl_spark.lakehouse.context import Context
    from clwl_spark.tools.share_queue.simulation import SharingResult

_GROUP: Final = "Queue-sharing group"
_RUNS: Final = "Simulation"
_TOP_LEVEL: Final = ("queue", "messages", "runs", "seed", "confidence")
_PUTTER_OPTIONS: Final = ("persistent", "syncpoint")
_MEMBERS: Final = "queue_managers"
_PUTTERS: Final = "putters"
Entries = dict[str, Any]
_Number = TypeVar("_Number", int, float)


def _parse_pairs(
    option: str, texts: Sequence[str], kind: type[_Number]
) -> list[tuple[str, _Number]]:
    pairs = []
    for text in texts:
        qmgr, _, number = text.rpartition("=")
        try:
            value = kind(number)
        except ValueError:
            qmgr, value = "", kind()
        if not qmgr:
            what = "a whole number" if kind is int else "a number"
            raise UsageError(
                f"invalid {option} {text}: expected a queue manager and {what}, such as "
                f"{option} QM1=1"
            )
        pairs.append((qmgr, value))
    return pairs


@dataclass(frozen=True)
class ShareQueueOptions(Options):
    """The options take precedence over the `scenario` file.

    For several putting applications on one queue manager, `put` is (queue manager, rate) pairs.
    """

    scenario: Path | None = flag(
        "--scenario FILE",
        "TOML file that describes the queue-sharing group and its applications.",
        kind=Path,
        panel=_GROUP,
    )
    group: str | None = flag("--group QSG", "Name of the queue-sharing group.", panel=_GROUP)
    queue: str | None = flag("--queue Q", "Name of the shared queue.", panel=_GROUP)
    get: Mapping[str, int] = flag(
        "--get QM=N",
        "Number of applications waiting in MQGET on a queue manager, such as QM1=4. May be "
        "repeated.",
        default={},
        panel=_GROUP,
        parse=lambda x: dict(_parse_pairs("--get", x, int)),
    )
    put: Mapping[str, float] | Sequence[tuple[str, float]] = flag(
        "--put QM=RATE",
        "Number of messages put per second on a queue manager, such as QM1=200. May be repeated.",
        default=(),
        panel=_GROUP,
        parse=lambda x: _parse_pairs("--put", x, float),
    )
    busy: Mapping[str, float] = flag(
        "--busy QM=SHARE",
        "Fraction (0 to below 1) of a queue manager's processor capacity that other work uses, "
        "such as QM1=0.5. Default: 0. May be repeated.",
        default={},
        panel=_GROUP,
        parse=lambda x: dict(_parse_pairs("--busy", x, float)),
    )
    service_ms: float | None = flag(
        "--service-ms",
        "Mean time that a getting application takes to process a message, in milliseconds. "
        "Default: 1.",
        kind=float,
        panel=_GROUP,
    )
    persistent: float | None = flag(
        "--persistent",
        "Fraction (0 to 1) of the messages that are persistent. Default: 0.",
        kind=float,
        panel=_GROUP,
    )
    syncpoint: float | None = flag(
        "--syncpoint",
        "Fraction (0 to 1) of the puts that are made under syncpoint. Default: 0.",
        kind=float,
        panel=_GROUP,
    )
    snapshot: str | None = flag(
        "--snapshot ID",
        "With --lake: name of the snapshot (stored cluster configuration) to read the "
        "queue-sharing group's members from. Default: the latest one that is valid.",
        panel=_GROUP,
    )
    messages: int | None = flag(
        "--messages",
        "Number of messages in each simulation run. Default: 1000.",
        kind=int,
        panel=_RUNS,
    )
    runs: int | None = flag(
        "--runs",
        "Number of times to repeat the simulation, at least 10. Default: 1000.",
        kind=int,
        panel=_RUNS,
    )
    seed: int | None = flag(
        "--seed", "Random seed for the simulation. Default: 1.", kind=int, panel=_RUNS
    )
    confidence: float | None = flag(
        "--confidence",
        "Confidence level (0.5 to 0.999) of the interval shown for each simulated share. Default: "
        "0.95.",
        kind=float,
        panel=_RUNS,
    )
    entries: Entries = field(init=False, repr=False, compare=False)

    def __post_init__(self) -> None:
        object.__setattr__(self, "entries", _merge_scenario(self))

    @property
    def is_named(self) -> bool:
        """Whether both the queue-sharing group and the shared queue are named."""
        return bool(self.entries.get("name") and self.entries.get("queue"))

    def check_lookup(self) -> None:
        """Raise `UsageError` unless both the queue-sharing group and its queue are named."""
        if not self.is_named:
            raise UsageError(
                "to look up a shared queue in a lake, specify both --group QSG and --queue Q"
            )


def run(context: Context | None, options: ShareQueueOptions) -> SharingResult:
    """Simulate how a shared queue's messages spread over a queue-sharing group.

    With a context, the group's queue managers are read from a snapshot.
    """
    from clwl_spark.tools.share_queue.group import make_group
    from clwl_spark.tools.share_queue.members import read_group_members
    from clwl_spark.tools.share_queue.simulation import simulate_group

    entries = options.entries
    if context is not None:
        options.check_lookup()
        members = read_group_members(
            context.source, entries["name"], entries["queue"], options.snapshot
        )
        entries = entries | {_MEMBERS: _member_entries(members, entries)}
    elif options.snapshot is not None:
        raise UsageError("--snapshot requires a lake; add --lake DIR")
    return simulate_group(make_group(entries, str(options.scenario or "share-queue")))


def show(_context: Context | None, _options: ShareQueueOptions, result: SharingResult) -> TextParts:
    from clwl_spark.tools.share_queue.screen import render_shared_queue

    yield render_shared_queue(result)


def main(common: Common, options: ShareQueueOptions) -> int:
    """Simulate how a shared queue's messages spread over a queue-sharing group.

    MQ does not balance shared queues. Applications pull the messages, and those on the queue
    manager where a message is put have an advantage. Describe the applications with --scenario, or
    with --get and --put. With --lake, the group's members come from a snapshot (QSGNAME), where the
    queue must be QSGDISP(SHARED).

    [bold]Examples[/bold]

    clwl share-queue --scenario group.toml

    clwl share-queue --get QSG1A=2 --get QSG1B=2 --put QSG1A=500 --persistent 0.3 --json

    clwl share-queue --lake build/lake --group QSG1 --queue ORDERS --get MQ1=4 --put MQ2=200
    """
    settings = load_settings(common)
    # A settings file names a lake for all commands, even when there is nothing to look up in it.
    looks_up = options.is_named or common.lake or common.catalog or options.snapshot is not None
    if looks_up and (settings.lake or settings.catalog):
        options.check_lookup()
        return execute(common, options, run, show)
    screen, result = open_screen(common, options, settings), run(None, options)
    print_result(screen, result, show(None, options, result))
    return 0


def _merge_scenario(options: ShareQueueOptions) -> Entries:
    """Return a shared-queue simulation's settings: its TOML file, overridden by CLI options.

    They are not validated yet.
    """
    from clwl_spark.tools.share_queue.group import read_group_file

    if options.scenario is None and not (options.get and options.put):
        raise UsageError(
            "no applications to simulate; specify --scenario FILE, or both --get QM=N and "
            "--put QM=RATE"
        )
    entries = read_group_file(options.scenario) if options.scenario else {}
    given = _given_options(options, _TOP_LEVEL) | {"name": options.group}
    given["queue"] = options.queue and jms.queue_name(options.queue)
    entries |= without_nulls(given)
    members = {str(x.get("name")): dict(x) for x in _toml_tables(entries, _MEMBERS, options)}
    putters = _toml_tables(entries, _PUTTERS, options)
    if options.put:
        rates = options.put.items() if isinstance(options.put, Mapping) else options.put
        putters = [{"queue_manager": qmgr, "rate": rate} for qmgr, rate in rates]
    if len(members) == len(entries.get(_MEMBERS, ())):  # duplicate names are rejected later
        _change_members(members, putters, options)
        entries[_MEMBERS] = list(members.values())
    entries[_PUTTERS] = [x | _given_options(options, _PUTTER_OPTIONS) for x in putters]
    return entries


def _change_members(
    members: dict[str, Entries], putters: list[Entries], options: ShareQueueOptions
) -> None:
    """Apply --get, --put, --busy and --service-ms to a queue-sharing group's members in place.

    A queue manager that only --get or --put names is added.
    """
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
        member.update(_given_options(options, ("service_ms",)))


def _member_entries(members: Sequence[str], entries: Entries) -> list[Entries]:
    from clwl_spark.tools.share_queue.group import SharingGroupError

    by_name = {str(member.get("name")): member for member in entries[_MEMBERS]}
    if unknown := other_than(by_name, *members):
        raise SharingGroupError(
            f"{unknown[0]} is not a member of queue-sharing group {entries['name']} "
            f"({', '.join(members)}); remove it or correct the name"
        )
    return [by_name.get(name, {"name": name}) for name in members]


def _toml_tables(entries: Entries, key: str, options: ShareQueueOptions) -> list[Entries]:
    """Return a scenario file's `[[key]]` TOML tables, and reject any other type of value."""
    from clwl_spark.tools.share_queue.group import SharingGroupError

    tables = entries.get(key, [])
    if not isinstance(tables, list) or not all(isinstance(x, dict) for x in tables):
        raise SharingGroupError(
            f"{options.scenario}: {key} must be a list of TOML tables; write each entry "
            f"under [[{key}]]"
        )
    return tables


def _given_options(options: ShareQueueOptions, names: Sequence[str]) -> Entries:
    return without_nulls({name: getattr(options, name) for name in names})
