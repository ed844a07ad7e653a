"""Each command has a Python method, and both front ends give the same result."""

import inspect
import json
import shutil
from collections.abc import Callable
from dataclasses import MISSING, fields
from datetime import UTC, datetime
from enum import StrEnum
from pathlib import Path
from shlex import split
from typing import Literal, NamedTuple, get_args, get_origin, get_type_hints

import pandas as pd
import pytest
import typer
from api.api_worlds import PUTS, WORLD
from support.lakes.demo_lake import copy_demo_lake
from support.lakes.waiting_worlds import routed_lake
from support.mq_output.mqweb import demo_cluster, mqweb, write_inventory
from support.output.screens import check_fits, watch_screen

import clwl_spark as cw
from clwl_spark import api, cli
from clwl_spark.api import OpenLake
from clwl_spark.api.arguments import parameter_types
from clwl_spark.cli.base.options import declared_flags
from clwl_spark.cli.base.runner import Common
from clwl_spark.cli.command_list import command_module, command_name
from clwl_spark.lakehouse.load.samples import samples_folder
from clwl_spark.spark import doctor
from clwl_spark.spark.doctor import check_embedded

COMMANDS = typer.main.get_command(cli.app).commands

MODES = {
    "ask": {
        "sql": "sql_script",
        "views": "views",
        "create_views": "create_views",
        "page": "ask_all",
    },
    "collect": {"script": "collect_script"},
    "init": {"ddl": "ddl"},
    "lint": {"rules": "lint_rules"},
    "metrics": {"serve": "metrics_registry"},
    "repository": {"events": "simulate_repository", "refresh_cost": "refresh_cost"},
    "route": {"follow": "follow"},
    "shares": {"traffic": "traffic_shares"},
    "snapshots": {"drop": "drop_snapshot"},
    "state": {"action": "verify_state", "file": "import_state", "exit": "repair_state"},
    "what-if": {"sweep": "sweep", "start": "what_if_history"},
}
"""Options that select another method or function."""
RENAMED_EVERYWHERE = {"exit": "exit_function", "topology_map": "topology_fields"}
RENAMED = {
    "daily": {"topology_table": "topology", "map": "fields"},
    "ingest": {"topology_table": "paths"},
    "load": {"map": "fields", "synthesize": "seed"},
    "shares": {"objects": "puts"},
    "what-if": {"change": "changes", "script": "scripts"},
}
ONLY_DISPLAY = {
    "conform": {"limit"},
    "diagnose": {"limit"},
    "incident": {"limit"},
    "insights": {"limit"},
    "review": {"limit", "format"},
    "validate": {"explain"},
    "what-if": {"limit"},
}
"""Options that only shorten or extend the command's text."""
OTHER_DEFAULTS = {"ask": {"limit"}, "serve": {"browser"}}


def python_name(command):
    return "assert_" if command == "assert" else command.replace("-", "_")


def api_function(name):
    return getattr(OpenLake, name, None) or getattr(api, name)


def options_class(command):
    return get_type_hints(command_module(command).main)["options"]


@pytest.mark.parametrize("command", COMMANDS)
def test_a_command_declares_its_options_in_its_own_module(command):
    assert command_name(options_class(command).__module__) == command


@pytest.mark.parametrize("command", COMMANDS)
def test_the_command_line_reads_each_flag_as_the_type_of_its_field(command):
    options = options_class(command)
    annotations = {x.name: str(x.type) for x in fields(options)}
    for name, flag in declared_flags(options).items():
        item = get_args(flag.kind)[0] if get_origin(flag.kind) is list else flag.kind
        is_choice = get_origin(item) is Literal or issubclass(item, StrEnum)
        assert flag.parse or ("str" if is_choice else item.__name__) in annotations[name], name


@pytest.mark.parametrize("command", COMMANDS)
def test_python_has_the_defaults_of_the_command_line(command):
    function = api_function(python_name(command))
    assert function.__doc__
    parameters = inspect.signature(function).parameters
    defaults = {x.name: x.default for x in fields(options_class(command))}
    different = {
        name
        for name in parameters.keys() & defaults.keys()
        if defaults[name] is not MISSING
        and parameters[name].default is not inspect.Parameter.empty
        and (parameters[name].default or None) != (defaults[name] or None)
    }
    assert different == OTHER_DEFAULTS.get(command, set())


@pytest.mark.parametrize("command", COMMANDS)
def test_each_option_of_a_command_is_available_in_python(command):
    modes, renamed = MODES.get(command, {}), {**RENAMED_EVERYWHERE, **RENAMED.get(command, {})}
    functions = map(api_function, [python_name(command), *modes.values()])
    accepted = {x for function in functions for x in parameter_types(function)}
    options = {x.name for x in COMMANDS[command].params} - {x.name for x in fields(Common)}
    if "files" in options:
        accepted |= {"files", *parameter_types(api.files)}
    options -= modes.keys() | ONLY_DISPLAY.get(command, set())
    assert {renamed.get(x, x) for x in options} - accepted == set()


class Case(NamedTuple):
    """A command line, and the same call in Python unless other tests already make that call.

    If the call returns something without `to_json`, `part` picks the same from the JSON document.
    """

    line: str
    call: Callable | None = None
    part: Callable = lambda document: document
    is_new: bool = False


def first_message(lake):
    waiting = lake.table("reallocations").where("outcome = 'MOVED'")
    return waiting.orderBy("put_seq").first()["message_id"]


PUT_OPTIONS = "--from SHOP1 --object PARCEL.IN"
NINE = datetime(2026, 9, 14, 9, tzinfo=UTC)
AT_NINE = "2026-09-14T09:00:00Z"
CHANGE = samples_folder() / "change" / "next-day.mqsc"
EVENTS = min((Path(__file__).parents[2] / "tools/repository/scenarios/first_open").glob("*.toml"))
FILES = {
    "facts.yml": "assertions:\n  - destinations(PARCEL.IN from SHOP1) >= 3\n",
    "puts.csv": "qmgr,put_time,target\nSHOP1,2026-09-14T13:00:00Z,PARCEL.IN\n",
}
CASES = [
    Case("doctor --engine embedded", lambda _: cw.doctor(engine="embedded")),
    Case("collect --script", lambda _: cw.collect_script(), lambda x: x["script"]),
    Case(f"ingest {CHANGE} --snapshot next --base demo --valid-from 2026-09-16T06:00:00Z"),
    Case(
        "snapshots",
        lambda x: x.snapshots()[["snapshot_id", "status", "base"]],
        lambda x: x["snapshots"],
    ),
    Case("diff demo night"),
    Case("export --snapshot demo --out mqsc", lambda x: x.export("demo", "mqsc")),
    Case("lint --rules", lambda _: cw.lint_rules()),
    Case("assert ../facts.yml"),
    Case(f"repository --qmgr SHOP2 --at {AT_NINE}", lambda x: x.repository("SHOP2", at=NINE)),
    Case(f"repository --events {EVENTS}", lambda _: cw.simulate_repository(EVENTS)),
    Case("repository --refresh-cost 5,9 --queues 2", lambda _: cw.refresh_cost([5, 9], queues=2)),
    Case("topics --size 100", lambda x: x.topics(size=100)),
    Case("load ../puts.csv --map object_name=target"),
    Case(f"unload {samples_folder()}/records"),
    Case(f"explain {PUT_OPTIONS} --at {AT_NINE}"),
    Case(f"trace {PUT_OPTIONS}"),
    Case(f"incident --object PARCEL.IN --since {AT_NINE} --until 2026-09-14T20:00:00Z"),
    Case("conform --from SHOP1"),
    Case(f"shares {PUT_OPTIONS}", part=lambda x: x["requests"][0]["routes"]),
    Case("insights"),
    Case("ask failures", part=lambda x: x["rows"]),
    Case("ask", lambda _: cw.questions()),
    Case("ask --views", lambda _: cw.views()),
    Case(f"where SHOP1:17 --at {AT_NINE}", part=lambda x: x[0]["hops"]),
    Case("xmitq --qmgr SHOP1", lambda x: x.xmitq("SHOP1")),
    Case(
        "reallocate --qmgr SHOP1 --channel FREIGHT.DEPOT2 --status STOPPED "
        "--at 2026-09-14T19:00Z --backlog 9"
    ),
    Case("explain-reallocation MESSAGE"),
    Case("separation --qmgr SHOP1", part=lambda x: x["lines"]),
    Case("share-queue --get A=1 --get B=2 --put A=50 --messages 200 --runs 10"),
    Case("init", lambda x: x.init(), is_new=True),
    Case("ddl --clustered", lambda _: cw.ddl("lake", clustered=True)),
    Case("maintain --keep 2d --dry-run"),
    Case("upgrade --dry-run", lambda x: x.upgrade(dry_run=True)),
    Case("state list --qmgr SHOP1"),
    Case("state export state.parquet", lambda x: x.export_state("state.parquet")),
    Case("metrics"),
]
VARYING = {
    "engine", "seconds", "run_id", "worker_peak_mib", "validation_id", "judged_at", "started",
    "folder", "event_id",
}  # fmt: skip


def test_each_command_has_a_case():
    # `serve` runs until it is stopped, so it is tested in tests/tools/explorer.
    assert {split(x.line)[0] for x in CASES} | SLOW_COMMANDS | {"serve"} == COMMANDS.keys()


@pytest.fixture(scope="module")
def demo(spark, tmp_path_factory):
    """The demo lake, with MQ's records, a reallocation and one message that is not routed yet."""
    folder = tmp_path_factory.mktemp("front-ends")
    copy_demo_lake(folder / "lake")
    (folder / "late.csv").write_text(
        "qmgr,put_time,object_name\nSHOP1,2026-09-14T20:00:00Z,PARCEL.IN\n"
    )
    with cw.lake(folder / "lake", spark=spark) as lake:
        lake.load(samples_folder() / "records")
        lake.route()
        lake.reallocate("SHOP1", "FREIGHT.DEPOT1", "STOPPED", "2026-09-14T18:00:00Z", backlog=1200)
        lake.load(folder / "late.csv")
        return folder / "lake", bytes(first_message(lake)).hex()


def stable(document, folder):
    """Remove what differs between two runs: IDs, timings and the working folder."""
    text = json.dumps(document, default=str).replace(str(folder), "")
    return json.loads(text, object_hook=lambda x: {k: v for k, v in x.items() if k not in VARYING})


@pytest.fixture
def command_output(case, demo, tmp_path, monkeypatch, capsys):
    """Run a case's command in the folder `cli`. Return its exit code and its captured output."""
    monkeypatch.setattr(doctor, "check_spark", check_embedded)  # Do not start a JVM.
    for name, text in FILES.items():
        (tmp_path / name).write_text(text)
    for side in ("cli", "api"):
        (tmp_path / side).mkdir()
        if not case.is_new:
            shutil.copytree(demo[0], tmp_path / side / "lake")
    words = split(case.line.replace("MESSAGE", demo[1]))
    place = [] if words[0] == "share-queue" else ["--lake", "lake"]
    monkeypatch.chdir(tmp_path / "cli")
    parts = watch_screen(monkeypatch)
    code = cli.main([*words, *place, "--json"])
    check_fits(parts)
    return code, capsys.readouterr()


FIRST_CASES = {split(x.line)[0]: x for x in reversed(CASES)}
SLOW_COMMANDS = {
    "advise", "collect", "daily", "demo", "diagnose", "generate", "lint", "report", "restate",
    "review", "route", "validate", "what-if",
}  # fmt: skip
"""These take long on the demo, so the examples of the manual run them instead."""
FAILING = {"assert"}


@pytest.mark.core
@pytest.mark.parametrize(
    "case", [pytest.param(y, id=x) for x, y in FIRST_CASES.items() if x not in SLOW_COMMANDS]
)
def test_every_command_answers_on_the_demo(case, command_output):
    code, printed = command_output
    assert code == int(split(case.line)[0] in FAILING), printed.err
    assert case.part(json.loads(printed.out))


@pytest.mark.slow
@pytest.mark.full
@pytest.mark.parametrize(
    "case", [x for x in CASES if x.call], ids=lambda x: " ".join(x.line.split()[:2]).split("/")[0]
)
def test_both_front_ends_give_the_same_result(case, command_output, tmp_path, monkeypatch):
    code, printed = command_output
    monkeypatch.chdir(tmp_path / "api")
    result = case.call(cw.lake("lake"))
    assert code == int(getattr(result, "failed", False) is True), printed.err
    expected = case.part(stable(json.loads(printed.out), tmp_path / "cli"))
    if isinstance(result, pd.DataFrame):
        expected = [{x: row[x] for x in result.columns} for row in expected]
        result = result.astype(object).where(result.notna(), None).to_dict("records")
    if isinstance(result, cw.Result):
        assert repr(result).strip()
        assert all(isinstance(x, pd.DataFrame) for x in result.frames.values())
    actual = case.part(result.to_json()) if hasattr(result, "to_json") else result
    assert expected
    assert stable(actual, tmp_path / "api") == expected


@pytest.mark.full
def test_both_front_ends_collect_the_same_files_without_a_lake(tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    with mqweb(demo_cluster()) as server:
        write_inventory(tmp_path, server.qmgrs, url=server.url)
        assert cli.main(["collect", "inventory.yml", "--out", "cli", "--json"]) == 0
        result = cw.collect_files("inventory.yml", out="api")
    assert not result.failed
    expected = json.loads(capsys.readouterr().out)
    assert stable(result.to_json(), tmp_path) == stable(expected, tmp_path)
    by_cli, by_api = ({x.name for x in tmp_path.glob(f"{y}/*/*")} for y in ("cli", "api"))
    assert by_cli
    assert by_api == by_cli


@pytest.mark.core
@pytest.mark.parametrize(
    ("line", "call"),
    [
        ("xmitq --qmgr GATE", lambda x: x.xmitq("GATE")),
        ("explain --from GATE --object IN", lambda x: x.explain("GATE", "IN")),
        ("state", lambda x: x.state()),
    ],
)
def test_both_front_ends_agree_on_a_small_lake(line, call, small, capsys):
    assert cli.main([*split(line), "--lake", small, "--json"]) == 0
    expected = stable(json.loads(capsys.readouterr().out), small)
    assert stable(call(cw.lake(small)).to_json(), small) == expected


@pytest.fixture(scope="module")
def small(spark, tmp_path_factory):
    return routed_lake(spark, tmp_path_factory.mktemp("small") / "lake", WORLD, PUTS).root
