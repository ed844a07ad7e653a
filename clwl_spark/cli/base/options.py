"""Declare a command's options. Each field of an `Options` dataclass is one flag or argument."""

from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from copy import copy
from dataclasses import MISSING, dataclass, field, fields
from typing import TYPE_CHECKING, Any, Final

from clwl_spark.cli.command_list import command_name

if TYPE_CHECKING:
    from rich.console import RenderableType

    from clwl_spark.lakehouse.context import Context
    from clwl_spark.lakehouse.counts.covered_period import CoveredPeriod
    from clwl_spark.time_options import TimeSpan

REQUIRED: Final = MISSING
"""The `default` of a flag that must be given."""
TextParts = Iterator["RenderableType"]
"""What a command's `show` yields: lines and tables."""


@dataclass(frozen=True, slots=True)
class Flag:
    """How the command line supplies a field of an options class.

    Attributes:
        usage: the flag and its placeholder, as in `--from QM`. Only a placeholder, such as `PATH`,
            declares a positional argument.
        kind: the type that the command line reads, such as `int` or `list[Path]`.
        panel: the title of its section in the help.
        parse: converts what was read to the field's value, if Python callers pass another type.
        not_blank: reject a blank value, which is what an unset shell variable expands to.
        is_setting: it overrides the setting of the same name, so `run` finds it in the context.
        typer_keywords: further arguments of `typer.Option`, such as `min`.
    """

    usage: str
    help: str
    kind: Any
    panel: str | None
    parse: Callable[[Any], object] | None
    not_blank: bool
    is_setting: bool
    typer_keywords: Mapping[str, Any]


def flag(  # noqa: PLR0913
    usage: str,
    help_text: str,
    *,
    default: object = None,
    kind: object = None,
    panel: str | None = None,
    parse: Callable[[Any], object] | None = None,
    not_blank: bool = False,
    is_setting: bool = False,
    **typer_keywords: object,
) -> Any:  # noqa: ANN401  (like `dataclasses.field`, it stands for a value of any type)
    """Declare a field of an options dataclass as a command-line flag or positional argument.

    `Flag` describes the arguments. `kind` defaults to the type of `default`, or to `str` if there
    is none. A default of `()` or `{}` declares a string that may be repeated.
    """
    if kind is None and isinstance(default, tuple | dict):
        kind = list[str]
    elif kind is None:
        kind = str if default in (None, REQUIRED) else type(default)
    metadata = {
        Flag: Flag(usage, help_text, kind, panel, parse, not_blank, is_setting, typer_keywords)
    }
    if isinstance(default, dict):
        return field(default_factory=dict, metadata=metadata)
    return field(default=default, metadata=metadata)


def switch(usage: str, help_text: str, *, panel: str | None = None) -> Any:  # noqa: ANN401
    """Declare a boolean dataclass field that is true if its command-line flag is given."""
    return flag(usage, help_text, default=False, panel=panel)


def same_flag(options_class: type, name: str) -> Any:  # noqa: ANN401
    """Declare a field with the flag, help and default that it has in another command."""
    return copy(next(x for x in fields(options_class) if x.name == name))


def declared_flags(options_class: type) -> dict[str, Flag]:
    """Return the command-line flags that an options dataclass declares, by field name."""
    return {x.name: x.metadata[Flag] for x in fields(options_class) if Flag in x.metadata}


def _topology_tables() -> Collection[str]:
    from clwl_spark.tables import TOPOLOGY_TABLES

    return TOPOLOGY_TABLES


@dataclass(frozen=True, slots=True)
class TableAccess:
    """The tables that a command reads and may write. They decide which engine runs it.

    Attributes:
        reads: tables whose rows it reads; by default, those of the topology.
        routes: it routes messages.
        is_much: it may handle many rows that no table contains yet, such as those of large files.
        scans_messages: it aggregates all of `messages`, which any engine can do at any size.
        needs: a table without which it has nothing to do. None if it creates what it needs,
            including a catalog's schema.
        scans: further tables that it only aggregates.
        takes_own_turns: it takes the lake's turn and publishes by itself, as the daily job does.
    """

    reads: Collection[str] = field(default_factory=_topology_tables)
    writes: Sequence[str] = ()
    routes: bool = False
    is_much: bool = False
    scans_messages: bool = False
    needs: str | None = None
    scans: Sequence[str] = ()
    takes_own_turns: bool = False

    def __or__(self, later: "TableAccess") -> "TableAccess":
        """Return the access of this command and a later one, which finds the tables it needs."""
        return TableAccess(
            reads=(*dict.fromkeys((*self.reads, *later.reads)),),
            writes=(*dict.fromkeys((*self.writes, *later.writes)),),
            routes=self.routes or later.routes,
            is_much=self.is_much or later.is_much,
            scans_messages=self.scans_messages or later.scans_messages,
            needs=self.needs,
            scans=(*dict.fromkeys((*self.scans, *later.scans)),),
        )


class Options:
    """The base of each command's options.

    A subclass rejects invalid values in `__post_init__`, so that they fail before a session starts.
    """

    @property
    def command(self) -> str:
        """The name of the command that these options belong to."""
        return command_name(type(self).__module__)

    def table_access(self) -> TableAccess:
        """Return the Delta tables that a command reads and writes, to choose its engine by.

        By default it reads only the tables of the MQ configuration.
        """
        from clwl_spark.tables import SNAPSHOTS

        return TableAccess(needs=SNAPSHOTS.name)

    def period_read(self) -> "TimeSpan":
        """Return the period whose rows count when the engine is chosen."""
        from clwl_spark.time_options import ALL_TIME

        return ALL_TIME

    def narrow(self, context: "Context") -> "Context":
        """Return the context that the front ends pass to the command's `run`."""
        return context

    def stated_period(self, _context: "Context") -> "CoveredPeriod | None":
        """Return the period that the front ends add to a result which does not state its own."""
        return None

    def setting_overrides(self) -> dict[str, str | None]:
        """Return the values of the flags that override settings; None if a flag is not given."""
        return {x: getattr(self, x) for x, y in declared_flags(type(self)).items() if y.is_setting}
