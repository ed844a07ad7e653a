"""Options as records: a field is an option. Imports nothing heavy."""

import gc
import inspect
import sys
from collections.abc import Callable
from dataclasses import MISSING, Field, dataclass, field, fields
from importlib import import_module
from pathlib import Path
from types import ModuleType
from typing import Annotated, Any, TypeVar, get_type_hints

import typer

from clwl_spark.filesystem.locations import path_of

_PLACE = "Lake and settings"
_FILES = "Reading files"
_OUTPUT = "Output"
_Options = TypeVar("_Options")


def _place(*names: str, metavar: str, text: str) -> Any:  # noqa: ANN401  (typer's own type)
    return typer.Option(*names, metavar=metavar, help=text, rich_help_panel=_PLACE)


def _output(*names: str, text: str, metavar: str | None = None) -> Any:  # noqa: ANN401
    return typer.Option(*names, metavar=metavar, help=text, rich_help_panel=_OUTPUT)


@dataclass(frozen=True, slots=True)
class Common:
    """Options that every command has."""

    lake: Annotated[
        str | None,
        _place(
            "--lake",
            metavar="DIR",
            text="Folder or URI of the lake: the Delta tables in which clwl keeps the cluster's "
            "configuration, the messages and its predictions.",
        ),
    ] = None
    catalog: Annotated[
        str | None,
        _place(
            "--catalog",
            metavar="CATALOG.SCHEMA",
            text="Keep clwl's tables in this Spark catalog schema, such as main.mq, instead of "
            "in a --lake folder.",
        ),
    ] = None
    config: Annotated[
        Path | None,
        _place(
            "--config",
            metavar="FILE",
            text="TOML file of settings that override the defaults. The file conf/default.toml "
            "describes every setting.",
        ),
    ] = None
    assignments: Annotated[
        list[str],
        _place(
            "--set",
            metavar="KEY=VALUE",
            text="Override one setting of the --config file or its defaults, such as "
            "worker_memory_mib=1024. May be repeated.",
        ),
    ] = field(default_factory=list)
    engine: Annotated[
        str | None,
        _place(
            "--engine",
            metavar="auto|embedded|spark",
            text="What does the computing. embedded runs inside this process and needs no Java. "
            "spark uses Apache Spark (arrow is an alias of it). The default, auto, picks one by "
            "the location and size of the data.",
        ),
    ] = None
    profile: Annotated[
        str | None,
        _place(
            "--profile",
            metavar="serverless",
            text="Set to serverless to avoid the Spark features, such as caching, that "
            "Databricks serverless compute does not support. By default, all features are "
            "used.",
        ),
    ] = None
    as_json: Annotated[
        bool, _output("--json", text="Print the result as one JSON document on standard output.")
    ] = False
    quiet: Annotated[
        bool, _output("--quiet", "-q", text="Do not print progress or the summary.")
    ] = False
    verbose: Annotated[
        bool, _output("--verbose", "-v", text="Print debug logs, and the traceback of any error.")
    ] = False
    log: Annotated[
        str | None,
        _output(
            "--log",
            metavar="auto|text|json",
            text="Format of the logs on standard error. The default, auto, uses text on a "
            "terminal and in the demo, and JSON otherwise.",
        ),
    ] = None


Observer = Annotated[
    str | None,
    typer.Option(
        "--observer",
        metavar="QM",
        help="Queue manager of the files that do not name one. Write {stem} for each file's name "
        "without its extension, or {folder} for the name of its folder.",
        rich_help_panel=_FILES,
    ),
]
Encoding = Annotated[
    str | None,
    typer.Option(
        "--encoding",
        metavar="NAME",
        help="Character encoding of the files, such as cp1047 for z/OS. Detected by default.",
        rich_help_panel=_FILES,
    ),
]
Members = Annotated[
    list[str],
    typer.Option(
        "--member",
        metavar="QM[=CONNAME]",
        help="Member of a uniform cluster to apply the shared scripts to. May be repeated.",
        rich_help_panel=_FILES,
    ),
]


@dataclass(frozen=True, slots=True)
class LakeOrFiles(Common):
    """The common options of a command that can also answer from files."""

    files: Annotated[
        list[Path],
        typer.Option(
            "--files",
            metavar="PATH",
            help="Answer from this file or folder of MQSC, dumps or DISPLAY output instead of a "
            "lake. Nothing is stored. May be repeated.",
            rich_help_panel=_FILES,
        ),
    ] = field(default_factory=list)
    observer: Observer = None
    encoding: Encoding = None
    member: Members = field(default_factory=list)


def service_options(kind: type[_Options], options: object, **others: object) -> _Options:
    """Build a service's options from a command's options of the same names, and `others`."""
    names = inspect.signature(kind).parameters.keys() - others.keys()
    return kind(**{x: getattr(options, x) for x in names if hasattr(options, x)}, **others)


def run_command(name: str, *options: object) -> int:
    """Run a command: `run` of the module of its name, which is loaded only now.

    Args:
        name: of the module in `clwl_spark.cli.handlers`.
        options: the records of its options, `Common` first.

    Returns:
        The exit code.
    """
    module = f"clwl_spark.cli.handlers.{name}"
    return int((import_module if module in sys.modules else _imported)(module).run(*options))


def _imported(name: str) -> ModuleType:
    """A module; what its libraries leave is there to stay, and is not searched for garbage."""
    was_on = gc.isenabled()
    gc.disable()
    try:
        return import_module(name)
    finally:
        if not gc.get_freeze_count():
            gc.freeze()
            gc.unfreeze()  # into the oldest generation
        if was_on:
            gc.enable()


def with_options(command: Callable[..., int]) -> Callable[..., int]:
    """The command as typer wants it: with a parameter for each field of its option records."""
    hints = get_type_hints(command)
    records = {name: kind for name, kind in hints.items() if name != "return"}
    types: dict[str, Any] = {}
    parameters: list[inspect.Parameter] = []
    # The command's own options come before those that every command has.
    for record in sorted(records.values(), key=lambda x: issubclass(x, Common)):
        types |= get_type_hints(record, include_extras=True)
        parameters.extend(_parameter(x, types[x.name]) for x in fields(record))

    def call(**words: Any) -> int:  # noqa: ANN401  (whatever the fields' types are)
        given = {
            name: record(**{x.name: _checked(words[x.name]) for x in fields(record)})
            for name, record in records.items()
        }
        return command(**given)

    call.__name__ = command.__name__
    call.__doc__ = _unwrapped(command.__doc__ or "")
    call.__annotations__ = {**types, "return": int}
    call.__signature__ = inspect.Signature(parameters)  # type: ignore[attr-defined]
    return call


def _checked(value: object) -> object:
    """An option's value, whose paths are of this machine."""
    if isinstance(value, list):
        return [_checked(x) for x in value]
    return path_of(value) if isinstance(value, Path) else value


def _unwrapped(text: str) -> str:
    """Each paragraph on one line, so that the help is wrapped once, by the terminal's width."""
    return "\n\n".join(" ".join(x.split()) for x in inspect.cleandoc(text).split("\n\n"))


def _parameter(option: "Field[Any]", annotation: object) -> inspect.Parameter:
    """A field as a keyword parameter."""
    default = option.default
    if option.default_factory is not MISSING:
        default = option.default_factory()
    elif default is MISSING:
        default = inspect.Parameter.empty
    return inspect.Parameter(
        option.name, inspect.Parameter.KEYWORD_ONLY, default=default, annotation=annotation
    )
