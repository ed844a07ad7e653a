"""Generate the reference pages from the code. mkdocs calls this module as a hook.

`python docs/generate.py FOLDER` writes them into a folder instead. The meanings of MQ's reason
codes are declared only here, and must cover every code.
"""

import posixpath
import re
import sys
import tomllib
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import fields
from enum import StrEnum
from functools import cache
from pathlib import Path
from typing import Any, Final

import typer

from clwl_spark import settings
from clwl_spark.checks.gates.results import GateScope
from clwl_spark.checks.gates.suites import Gates, load_gates
from clwl_spark.cli.parser import PANELS, build_app
from clwl_spark.commands.base.runner import Common
from clwl_spark.filesystem.access import Storage
from clwl_spark.mq import vocabulary
from clwl_spark.mq.algorithm.rules import BY_NUMBER, ORDER
from clwl_spark.pipeline.views.definitions import all_views, required_tables
from clwl_spark.render.questions.sql import all_questions
from clwl_spark.render.report.page import why_rejected
from clwl_spark.tables import TABLES, TOPOLOGY, Table
from clwl_spark.tables.declare import FOR_ANALYSTS, Column

COMMON: Final = frozenset(x.name for x in fields(Common))
SOURCES: Final = {
    "clwl_spark/commands": "reference/commands.md",
    "conf/default.toml": "reference/settings.md",
    "clwl_spark/tables": "reference/tables.md",
    "clwl_spark/render/questions": "reference/views.md",
    "conf/gates": "reference/gates.md",
    "clwl_spark/mq/algorithm/rules.py": "reference/rules.md",
    "clwl_spark/mq/vocabulary.py": "reference/reasons.md",
}
"""The source of each generated page. Pages link to the source, which is in the repository."""
REASONS: Final = {
    0: "The put succeeds.",
    2001: "An alias resolves to another alias or to a model queue.",
    2030: "The message is longer than the MAXMSGL of a queue on its path.",
    2031: "The message is longer than the MAXMSGL of a queue manager on its path.",
    2051: "A queue, alias, remote queue or transmission queue on the path has PUT(DISABLED), or "
    "the topic has PUB(DISABLED).",
    2053: "A queue on the path is at its MAXDEPTH.",
    2082: "An alias names a queue that is neither defined locally nor visible in a cluster.",
    2085: "The queue is neither defined locally nor visible in a cluster.",
    2087: "The named queue manager is not visible in a cluster, has no transmission queue "
    "or alias, and there is no DEFXMITQ.",
    2091: "The XMITQ of a remote queue definition is not a local queue.",
    2092: "The transmission queue does not have USAGE(XMITQ).",
    2184: "A remote queue definition is unusable: it names no remote queue, or it resolves "
    "to another remote definition.",
    2189: "Name resolution loops or has too many steps, or no full repository answers.",
    2196: "The XMITQ of a remote queue definition is not defined.",
    2197: "The queue that DEFXMITQ names is not defined.",
    2198: "The queue that DEFXMITQ names is not a local queue.",
    2199: "The queue that DEFXMITQ names lacks USAGE(XMITQ), or is the cluster transmission queue.",
    2218: "The message is longer than the MAXMSGL of a channel on its path.",
    2268: "Every instance of the cluster queue has PUT(DISABLED).",
    2270: "The putting queue manager sees no cluster channel to any host of the object.",
}
_COMMANDS: Final = """\
clwl has {} commands. `clwl COMMAND --help` shows the same text. [Common
options](#every-command) and [exit codes](#exit-codes) are at the end of this page."""
_SETTINGS: Final = """\
A `--config` file overrides the defaults, `--set KEY=VALUE` overrides the file, and a command's own
option overrides both. An unknown name is an error, reported with its file, its line and the closest
valid name. A duration is a number and a unit: `500ms`, `5s`, `90m`, `24h` or `7d`. You can combine
units, as in `1h30m`."""
_TABLES: Final = """\
A lake is a folder with one subfolder per Delta table, or a schema in a catalog. The types are Spark
SQL types, and the descriptions are also stored as table and column comments. `clwl init` creates
all tables empty, and `clwl init --ddl` prints the SQL. An *optional* column may be missing and then
reads as null. A *checked* column has a CHECK constraint."""
_VIEWS: Final = """\
The same SQL runs in Spark and DuckDB. `clwl ask NAME` answers a question, and `--sql` prints its
query with the views it needs. `clwl ask --page FILE` writes all answers to one HTML page, and
`clwl ask --create-views` creates permanent views in a catalog. Views count later hops where
`clwl route --hops` has routed them: see [whole paths](../how-to/python-and-sql.md#whole-paths)."""
_GATES: Final = """\
These are the built-in gates, defined in `conf/gates`. A snapshot that fails an `error` gate is
quarantined; a `warn` gate only reports. See [how to use and add gates](../how-to/validate.md)."""
_RULES: Final = """\
An eliminated candidate keeps its row in `route_candidates`, with the rule's number in
`eliminated_by`. Candidates with null there are the routes. [How MQ
chooses](../concepts/how-mq-chooses.md) explains each rule."""


@cache
def pages() -> dict[str, str]:
    """Return the generated pages by their path within the site."""
    generated = {
        "commands": commands(),
        "settings": all_settings(),
        "tables": tables(),
        "views": views(),
        "gates": gates(),
        "rules": rules(),
        "reasons": reasons(),
    }
    return {f"reference/{name}.md": text for name, text in generated.items()}


def on_files(files: Any, config: Any) -> Any:  # noqa: ANN401  (mkdocs is not imported here)
    """Add the generated pages to the site's files; mkdocs calls this."""
    from mkdocs.structure.files import File  # noqa: PLC0415  (the tests go without it)

    for path, text in pages().items():
        files.append(File.generated(config, path, content=text))
    return files


def on_page_markdown(markdown: str, page: Any, **_: Any) -> str:  # noqa: ANN401
    """Adapt a page's links to the site; mkdocs calls this."""
    return with_site_links(markdown, page.file.src_uri)


def with_site_links(markdown: str, path: str) -> str:
    """Point links to a source at its generated page, and at the section that the text names."""
    folder = posixpath.dirname(f"docs/{path}")

    def adapted(link: re.Match[str]) -> str:
        target = SOURCES.get(posixpath.normpath(f"{folder}/{link[2]}"))
        if target is None:
            return link[0]
        name = link[1].strip("`")
        anchor = f"#{name}" if f"{{ #{name} }}" in pages()[target] else ""
        return f"[{link[1]}]({posixpath.relpath(f'docs/{target}', folder)}{anchor})"

    return re.sub(r"\[([^][]*)\]\((\.\./[^)]+)\)", adapted, markdown)


def table(head: Sequence[str], rows: Iterable[Sequence[str]]) -> str:
    """Format a Markdown table."""
    lines = [head, ["---"] * len(head), *rows]
    return "\n".join(f"| {' | '.join(map(_escape_cell, x))} |" for x in lines)


def commands() -> str:
    """Return the page of commands, with the text, options and examples of their `--help`."""
    parsers = typer.main.get_command(build_app()).commands  # type: ignore[attr-defined]
    parts = [
        "# Commands",
        _COMMANDS.format(len(parsers)),
    ]
    for panel, names in PANELS.items():
        parts.append(f"## {panel}")
        parts += [x for name in names for x in _command_section(name, parsers[name])]
    shared = [x for x in _command_parameters(parsers["route"], "route") if x.name in COMMON]
    parts += ["## Every command", _option_table(shared), _ENDS]
    return _join_paragraphs(parts)


_ENDS: Final = """\
With `--json`, standard output contains exactly one JSON document. Progress, logs and errors go to
standard error. Write timestamps in ISO 8601 with `Z` or an offset: `2026-09-14T06:00:00Z`.

## Exit codes

| code | meaning |
|---|---|
| 0 | success |
| 1 | a quality gate or an assertion failed |
| 2 | invalid usage or input |
| 3 | any other error |
| 130, 143 | stopped by Ctrl-C (130) or SIGTERM (143) |

An error starts with `clwl:` and states the problem, then the fix. `--verbose` adds the
traceback."""


def _command_section(name: str, command: Any) -> list[str]:  # noqa: ANN401  (typer exports no type)
    text, _, after = command.help.partition("[bold]Examples[/bold]")
    examples = [_without_rich_markup(x).strip() for x in after.split("\n\n") if x.strip()]
    paragraphs = [_as_markdown(x) for x in text.split("\n\n") if x.strip()]
    parameters = [
        x for x in _command_parameters(command, name) if x.name not in COMMON and x.name != "help"
    ]
    tables = [_option_table(parameters)] if parameters else []
    code = ["```sh", *examples, "```"] if examples else []
    arguments = "".join(f" {x.metavar}" for x in parameters if not x.opts[0].startswith("-"))
    title = f"### clwl {name} {{ #{name} }}"
    usage = f"`clwl {name}{arguments} [OPTIONS]`"
    return [title, usage, *paragraphs, *(["\n".join(code)] if code else []), *tables]


def _command_parameters(command: Any, name: str) -> list[Any]:  # noqa: ANN401
    """Return a command's arguments and options, as its help lists them."""
    return list(command.get_params(command.context_class(command, info_name=name)))


def _option_table(options: Iterable[Any]) -> str:
    rows = []
    for option in options:
        names = ", ".join(f"`{x}`" for x in option.opts if x.startswith("-"))
        metavar = f"`{option.metavar}`" if option.metavar else ""
        required = " Required." if option.required else ""
        rows.append(
            (" ".join(filter(None, (names, metavar))), _as_markdown(option.help or "") + required)
        )
    return table(("option", "description"), rows)


def all_settings() -> str:
    """Return the page of settings, with their defaults and comments in `conf/default.toml`."""
    text = settings._default_text()  # noqa: SLF001  (the one reader of that file)
    defaults = tomllib.loads(text)
    comments = dict(_keys_with_comments(text))
    names = {*settings.Settings.model_fields, *(f"storage.{x}" for x in Storage.model_fields)}
    if different := set(comments) ^ names:
        raise ValueError(f"conf/default.toml and the settings differ in {sorted(different)}")
    parts = [
        "# Settings",
        _SETTINGS,
        "```sh\nclwl route --lake lake --config local.toml --set spark.driver.memory=3g\n```",
        (
            "The defaults are in `conf/default.toml`. Copy `conf/local.toml` or "
            "`conf/cluster.toml` as a starting point for your own file."
        ),
    ]
    for name, comment in comments.items():
        table_name, dot, key = name.partition(".")
        default = defaults[table_name][key] if dot else defaults[name]
        text_default = "a table" if isinstance(default, Mapping) else f"`{_toml_literal(default)}`"
        parts += [f"## {name} {{ #{name} }}", f"Default: {text_default}", _as_markdown(comment)]
    return _join_paragraphs(parts)


def _keys_with_comments(text: str) -> Iterable[tuple[str, str]]:
    """Yield each key of a TOML file, as `table.key` inside a table, with the comment above it."""
    above: list[str] = []
    within = ""
    for line in text.splitlines():
        if line.startswith("#"):
            above.append(line.removeprefix("#").strip())
        elif found := re.match(r"(\[?)(\w+)", line):
            within = "" if found[1] else within
            yield f"{within}{found[2]}", " ".join(above)
            within = f"{found[2]}." if found[1] else within
            above = []
        else:
            above = []


def _toml_literal(value: object) -> str:
    return f'"{value}"' if isinstance(value, str) else str(value)


def tables() -> str:
    """Return the page of the lake's tables and their columns."""
    topology = {x.name for x in TOPOLOGY}
    main = [x for x in TABLES.values() if x.comment.startswith(FOR_ANALYSTS)]

    def listed(some: list[Table]) -> str:
        comments = (_as_markdown(x.comment.removeprefix(f"{FOR_ANALYSTS} ")) for x in some)
        names = (f"[`{x.name}`](#{x.name})" for x in some)
        return table(("table", "contents"), zip(names, comments, strict=True))

    parts = [
        "# Tables",
        _TABLES,
        "## Tables for analysts",
        "Most questions need only these tables, or the [views](views.md) on them.",
        listed(main),
        "## Other tables",
        "These hold the configuration, MQ's own records, simulations and clwl's bookkeeping.",
        listed([x for x in TABLES.values() if x not in main]),
    ]
    for declared in TABLES.values():
        parts += [
            f"## {declared.name} {{ #{declared.name} }}",
            _as_markdown(declared.comment) + ".",
        ]
        parts += [x for x in (_table_notes(declared, topology),) if x]
        rows = [
            (f"`{x.name}`", x.type, _column_flags(x, declared), _as_markdown(x.comment))
            for x in declared.columns
        ]
        parts.append(table(("column", "type", "", "description"), rows))
    return _join_paragraphs(parts)


def _table_notes(declared: Table, topology: set[str]) -> str:
    notes = (
        (declared.name in topology, "Part of a topology snapshot."),
        (declared.by_anyone, ("Your own programs can write this table: see [load messages]"
         "(../how-to/load-messages.md).")),
        (declared.change_feed, "Delta's change data feed is on."),
    )  # fmt: skip
    return " ".join(text for holds, text in notes if holds)


def _column_flags(column: Column, declared: Table) -> str:
    """Return which of `key`, `optional` and `checked` apply to a column."""
    flags = [x for x, holds in (("key", column.key), ("optional", column.optional)) if holds]
    if column.check and not declared.by_anyone:
        flags.append("checked")
    return ", ".join(flags)


def views() -> str:
    """Return the page of SQL views and built-in questions."""
    parts = [
        "# Views and questions",
        _VIEWS,
        "## Questions",
        table(
            ("name", "question", "reads"),
            (
                (
                    f"[`{x.name}`](#ask-{x.name})",
                    _as_markdown(x.question),
                    ", ".join(required_tables(x.sql)),
                )
                for x in all_questions().values()
            ),
        ),
    ]
    for question in all_questions().values():
        parts += [
            f"### {question.name} {{ #ask-{question.name} }}",
            f"*{_as_markdown(question.question)}*",
        ]
        parts.append(_as_markdown(question.answers))
    parts.append("## Views")
    for view in all_views().values():
        parts += [f"### {view.name} {{ #{view.name} }}", f"{_as_markdown(view.title)}."]
        parts.append(f"A row is {_as_markdown(view.row)}.")
        parts.append(
            table(
                ("column", "description"),
                ((f"`{x}`", _as_markdown(y)) for x, y in view.columns.items()),
            )
        )
    return _join_paragraphs(parts)


_SCOPES: Final = {
    GateScope.TOPOLOGY: (
        "Snapshot gates",
        "`clwl validate --snapshot ID`; design advice: `clwl lint`",
    ),
    GateScope.OUTCOMES: ("Outcome gates", "`clwl validate --outcomes`"),
    GateScope.OBSERVED: ("Gates on MQ's counts and records", "`clwl validate --observed`"),
}


def gates() -> str:
    """Return the page of built-in gates, by scope and file."""
    parts = [
        "# Gates",
        _GATES,
    ]
    for scope, (title, command) in _SCOPES.items():
        found = load_gates(scope, has_batch=True)
        parts += [f"## {title}", f"{command}. {len(found.ids)} gates."]
        for suite in dict.fromkeys(x.suite for x in (*found.expectations, *found.rules)):
            parts += [f"### {suite}", *_suite_table(found, suite)]
    return _join_paragraphs(parts)


def _suite_table(found: Gates, suite: str) -> list[str]:
    rows = [
        (
            f"`{x.words.id}`",
            f"{x.severity.value}{', lint' if getattr(x.words, 'kind', '') == 'lint' else ''}",
            _as_markdown(x.words.title),
            _as_markdown(x.words.why),
            _as_markdown(x.words.remedy),
        )
        for x in (*found.expectations, *found.rules)
        if x.suite == suite
    ]
    return [table(("gate", "severity", "requirement", "why", "remedy"), rows)]


def rules() -> str:
    """Return the page of elimination rules, in the order of each algorithm."""
    parts = [
        "# Rules",
        _RULES,
    ]
    for algorithm, order in ORDER.items():
        rows = [
            (str(place), str(x), BY_NUMBER[x].title, BY_NUMBER[x].eliminates)
            for place, numbers in enumerate(order, 1)
            for x in numbers
        ]
        parts += [
            f"## `--algorithm {algorithm.value}`",
            table(("", "number", "checks", "eliminates"), rows),
        ]
    return _join_paragraphs(parts)


def reasons() -> str:
    """Return the page of reason codes, message rejections and enumerated values."""
    names = vocabulary.REASON_TEXTS
    if different := set(REASONS) ^ set(names):
        raise ValueError(f"REASONS and vocabulary.REASON_TEXTS differ in {sorted(different)}")
    parts = [
        "# Reason codes and values",
        "## Reason codes",
        "Values of the `reason` column in `outcomes`, `route_plans`, `hops` and dispositions.",
        table(("reason", "name", "when"), ((str(x), f"`{names[x]}`", REASONS[x]) for x in names)),
        "## Rejected messages",
        "Values of `rejected_messages.error`. The first one that applies is used.",
        table(("error", "why"), ((f"`{x}`", why_rejected(x)) for x in vocabulary.RejectError)),
        "## Channel status",
        "Rules 8 to 11 keep only the channels in the best (lowest) tier present.",
        table(
            ("status", "tier"),
            ((f"`{x}`", str(y)) for x, y in vocabulary.STATUS_TIERS.items()),
        ),
        "## Enumerated values",
        table(
            ("type", "values"),
            (
                (_as_markdown(x.__doc__ or ""), ", ".join(f"`{y.value}`" for y in x))
                for x in _vocabulary_enums()
            ),
        ),
    ]
    return _join_paragraphs(parts)


def _vocabulary_enums() -> list[type[StrEnum]]:
    """Return the enumerations of `vocabulary` that have no section of their own."""
    kinds = [x for x in vars(vocabulary).values() if isinstance(x, type) and issubclass(x, StrEnum)]
    return [x for x in kinds if x not in (StrEnum, vocabulary.RejectError)]


def _join_paragraphs(parts: Iterable[str]) -> str:
    return "\n\n".join(parts) + "\n"


def _without_rich_markup(text: str) -> str:
    return re.sub(r"\[/?(?:bold|dim|italic)\]", "", text)


def _as_markdown(text: str) -> str:
    """Convert help or a comment to Markdown, escaping the characters that Markdown interprets."""
    marked = re.sub(r"\[/?bold\]", "**", re.sub(r"\[/?dim\]", "", " ".join(text.split())))
    parts = re.split(r"(`[^`]*`)", marked)
    return "".join(x if x.startswith("`") else _escape_markdown(x) for x in parts)


def _escape_markdown(text: str) -> str:
    """Escape text that is outside code spans, except `**`."""
    return re.sub(r"(?<!\*)\*(?!\*)|[_\[]", r"\\\g<0>", text).replace("<", "&lt;")


def _escape_cell(text: str) -> str:
    """Escape the `|` characters of a table cell, except in code spans."""
    parts = re.split(r"(`[^`]*`)", text)
    return "".join(x if x.startswith("`") else x.replace("|", r"\|") for x in parts)


def main(folder: Path) -> None:
    """Write the pages into a folder."""
    for path, text in pages().items():
        target = folder / path
        target.parent.mkdir(parents=True, exist_ok=True)
        target.write_text(text, encoding="utf-8")


if __name__ == "__main__":
    main(Path(sys.argv[1]))
