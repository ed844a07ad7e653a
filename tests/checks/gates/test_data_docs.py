"""Great Expectations' own pages of a run, as an export."""

import pytest
from checks.gates.gate_worlds import changed, rows_of
from checks.gates.mutants import MUTANTS

from clwl_spark.checks.gates.expectations import data_docs
from clwl_spark.checks.gates.results import GateScope
from clwl_spark.checks.gates.suites import Gates, load_gates
from clwl_spark.checks.gates.validate import run_gates_on_rows
from clwl_spark.errors import UsageError


def _of_queues():
    gates = load_gates(GateScope.TOPOLOGY)
    return Gates(tuple(x for x in gates.expectations if x.table == "queues"), ())


def test_pages_of_a_run_are_exported(tmp_path, monkeypatch):
    monkeypatch.setenv("HOME", str(tmp_path / "home"))
    rows = rows_of(changed(*MUTANTS["queues.clwlrank"][0]))
    folder = tmp_path / "docs"
    folder.mkdir()
    (folder / "ours.txt").write_text("stays")
    for _ in range(2):
        with data_docs(folder) as keep:
            run_gates_on_rows(None, rows, _of_queues(), keep)
    index = (folder / "index.html").read_text()
    assert "expectations/queues.html" in index
    (suite,) = (folder / "expectations").glob("*.html")
    assert "clwlrank" in suite.read_text()
    (last,) = (folder / "validations").rglob("*.html")
    assert "Failed" in last.read_text()
    assert (folder / "ours.txt").read_text() == "stays"
    assert not (tmp_path / "home").exists()


def test_nothing_is_made_where_nobody_asks(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    with data_docs(None) as keep:
        run_gates_on_rows(None, rows_of(changed()), _of_queues(), keep)
    assert list(tmp_path.iterdir()) == []


@pytest.mark.parametrize(
    "page", ["index.html", "expectations/sales.html", "validations/sales/nightly/1/all.html"]
)
def test_a_folder_with_other_pages_is_left_unchanged(tmp_path, page):
    (tmp_path / page).parent.mkdir(parents=True, exist_ok=True)
    (tmp_path / page).write_text("theirs")
    with pytest.raises(UsageError, match=page), data_docs(tmp_path):
        pytest.fail("the gates must not run")
    assert [x.read_text() for x in tmp_path.rglob("*.html")] == ["theirs"]
