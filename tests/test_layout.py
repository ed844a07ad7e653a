"""The package has no import cycle, and hides its back ends."""

import ast
import re
from collections.abc import Iterator
from graphlib import TopologicalSorter
from pathlib import Path

ROOT = Path(__file__).parents[1]
PACKAGE = ROOT / "clwl_spark"
MODULES = {
    ".".join(path.relative_to(ROOT).with_suffix("").parts).removesuffix(".__init__"): path
    for path in PACKAGE.rglob("*.py")
}


def imported(path: Path) -> Iterator[str]:
    """Modules of the package that a file imports, within functions too."""
    for node in ast.walk(ast.parse(path.read_text("utf-8"))):
        if isinstance(node, ast.ImportFrom) and node.module in MODULES:
            for name in node.names:
                inner = f"{node.module}.{name.name}"
                yield inner if inner in MODULES else node.module


def test_no_module_imports_itself_by_way_of_others():
    graph = {name: {*imported(path)} - {name} for name, path in MODULES.items()}
    assert sum(map(len, graph.values())) > 1000
    TopologicalSorter(graph).prepare()


# The front ends start the session, so they know its engine. `TableSource` only forwards.
MAY_ASK = (
    "lakehouse.store",
    "engines",
    "spark",
    "lakehouse.route.engines.choose",
    "snapshots.table_source",
)
FRONT_ENDS = ("api", "cli", "tools.explorer")


def test_only_the_store_and_the_choice_of_engine_ask_which_back_end_runs():
    allowed = tuple(f"clwl_spark.{x}." for x in (*MAY_ASK, *FRONT_ENDS))
    asking = {
        name
        for name, path in MODULES.items()
        if re.search(r"\b(is_embedded|uses_delta_rs|DeltaRsBackend)\b", path.read_text("utf-8"))
    }
    assert "clwl_spark.lakehouse.store.delta_tables" in asking
    assert {x for x in asking if not f"{x}.".startswith(allowed)} == set()
