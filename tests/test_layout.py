"""The house: no circle of imports, and every room is on the page that says where things are."""

import ast
from collections import Counter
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


def test_every_room_is_told_where_things_are():
    rooms = {x.name for x in PACKAGE.iterdir() if (x / "__init__.py").exists()}
    assert len(rooms) <= 14
    page = (ROOT / "docs" / "contributing.md").read_text("utf-8")
    assert {x for x in rooms if f"| `clwl_spark/{x}` |" not in page} == set()


def test_a_package_says_what_is_in_it():
    packages = [path for path in MODULES.values() if path.name == "__init__.py"]
    assert [x for x in packages if not ast.get_docstring(ast.parse(x.read_text("utf-8")))] == []


def nodes() -> Iterator[tuple[str, ast.AST]]:
    """Every node of the package's syntax, with its module."""
    for name, path in MODULES.items():
        yield from ((name, x) for x in ast.walk(ast.parse(path.read_text("utf-8"))))


def test_no_two_classes_have_one_name():
    names = Counter(x.name for _, x in nodes() if isinstance(x, ast.ClassDef))
    assert len(names) > 500
    assert [name for name, times in names.items() if times > 1] == []


def test_a_variable_is_named_for_what_it_holds_not_for_how_it_came():
    vague = {"found", "told", "said", "there", "made", "met", "went"}
    assert [
        (module, function.name, x.id)
        for module, function in nodes()
        if isinstance(function, ast.FunctionDef)
        for x in ast.walk(function)
        if isinstance(x, ast.Name) and isinstance(x.ctx, ast.Store) and x.id in vague
    ] == []
