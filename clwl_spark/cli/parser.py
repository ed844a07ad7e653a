"""Build the typer application from the commands' options classes."""

import inspect
import sys
from collections.abc import Callable, Mapping
from dataclasses import MISSING, Field, fields
from functools import cache
from pathlib import Path
from typing import Annotated, Any, Final, get_type_hints

import typer
from typer.core import TyperCommand, TyperGroup, TyperOption

from clwl_spark.cli.base.exit_codes import WRONG_USAGE
from clwl_spark.cli.base.options import Flag, declared_flags
from clwl_spark.cli.command_list import COMMANDS, command_module
from clwl_spark.spark.collector import collector_paused
from clwl_spark.spark.filesystem.locations import local_path
from clwl_spark.version import __version__

_PLACEHOLDERS: Final[Mapping[str, str]] = {
    "<bool>": "",
    "<int>": "N",
    "<float>": "X",
    "<str>": "TEXT",
}


@cache
def build_app(*names: str, with_flags: bool = True) -> typer.Typer:
    """Build the typer application with the named subcommands, by default all.

    Typer takes a tenth of a second to prepare the flags of all commands, and the list of commands
    in `clwl --help` needs none.
    """
    app = typer.Typer(
        name="clwl",
        cls=_Group,
        rich_markup_mode="rich",
        pretty_exceptions_enable=False,
        context_settings={"help_option_names": ["-h", "--help"]},
    )
    app.callback(invoke_without_command=True)(_clwl)
    for name in names or COMMANDS:
        main = command_module(name).main
        # Each paragraph is put on one line, so that it is wrapped only to the terminal's width.
        paragraphs = inspect.cleandoc(main.__doc__ or "").split("\n\n")
        text = "\n\n".join(" ".join(paragraph.split()) for paragraph in paragraphs)
        add = app.command(name, cls=_Command, help=text, rich_help_panel=COMMANDS[name])
        add(_typer_function(main) if with_flags else lambda: None)
    return app


def _clwl(
    context: typer.Context,
    *,
    version: Annotated[bool, typer.Option("--version", help="Show the version.")] = False,
) -> None:
    """Predict where each message goes in an IBM MQ cluster, and explain why.

    [bold]Start with[/bold]

    clwl doctor [dim]# check this machine[/dim]

    clwl demo [dim]# follow a sample cluster through an outage[/dim]
    """
    if version:
        sys.stdout.write(f"clwl {__version__}\n")
        raise typer.Exit
    if context.invoked_subcommand is None:
        sys.stdout.write(context.get_help())
        raise typer.Exit(WRONG_USAGE)


def _typer_function(main: Callable[..., int]) -> Callable[..., int]:
    hints = get_type_hints(main)
    common, options = hints["common"], hints["options"]

    def call(**values: object) -> int:
        values = {name: _check_paths(value) for name, value in values.items()}
        with collector_paused():  # Validation may import the analysis.
            arguments = _build_options(common, values), _build_options(options, values)
        return main(*arguments)

    parameters = [
        _typer_parameter(x)
        for x in (*fields(options), *fields(common))
        if x.init and Flag in x.metadata
    ]
    call.__annotations__ = {x.name: x.annotation for x in parameters}
    call.__signature__ = inspect.Signature(parameters)  # type: ignore[attr-defined]
    return call


def _build_options(options_class: type, values: Mapping[str, object]) -> object:
    return options_class(
        **{
            name: x.parse(values[name]) if x.parse and values[name] is not None else values[name]
            for name, x in declared_flags(options_class).items()
        }
    )


def _typer_parameter(option: Field[Any]) -> inspect.Parameter:
    declared: Flag = option.metadata[Flag]
    names = [x for x in declared.usage.split() if x.startswith("-")]
    info = (typer.Option if names else typer.Argument)(
        *names,
        metavar=next((x for x in declared.usage.split() if x not in names), None),
        help=declared.help,
        rich_help_panel=declared.panel,
        callback=_reject_blank if declared.not_blank else None,
        **declared.typer_keywords,
    )
    kind, default = declared.kind, option.default
    if default == () or option.default_factory is not MISSING:
        default = []
    elif default is MISSING:
        default = inspect.Parameter.empty
    elif default is None:
        kind |= None
    return inspect.Parameter(
        option.name,
        inspect.Parameter.KEYWORD_ONLY,
        default=default,
        annotation=Annotated[kind, info],
    )


def _reject_blank(value: str | None) -> str | None:
    if value is not None and not value.strip():
        raise typer.BadParameter("the value is blank. Specify a name")
    return value


def _check_paths(value: object) -> object:
    """Return a flag's value, after rejecting any path in it that is a URI."""
    if isinstance(value, list):
        return [_check_paths(x) for x in value]
    return local_path(value) if isinstance(value, Path) else value


class _Command(TyperCommand):
    def get_params(self, ctx: Any) -> list[Any]:  # noqa: ANN401  (typer does not export the type)
        return _with_placeholders(super().get_params(ctx), ctx)


class _Group(TyperGroup):
    def get_params(self, ctx: Any) -> list[Any]:  # noqa: ANN401
        return _with_placeholders(super().get_params(ctx), ctx)


def _with_placeholders(params: list[Any], ctx: Any) -> list[Any]:  # noqa: ANN401
    """Give each flag that lacks a metavar one for its type, such as N or TEXT, for the help."""
    for param in params:
        if isinstance(param, TyperOption) and param.metavar is None:
            param.metavar = _PLACEHOLDERS.get(param.display_type(ctx))
    return params
