"""`clwl collect` with a lake: the snapshot, unchanged clusters and exit codes."""

import json
import subprocess
import sys

import pytest
from support.lakes.lake_rows import stored_rows
from support.mq_output.mqweb import (
    PASSWORD,
    demo_cluster,
    mqweb,
    refuse,
    write_inventory,
)

from clwl_spark import cli

pytestmark = pytest.mark.full


@pytest.fixture
def server():
    with mqweb(demo_cluster()) as server:
        yield server


@pytest.fixture
def clwl(capsys, server, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    write_inventory(tmp_path, server.qmgrs, url=server.url)

    def clwl(*words, code=0, lake="lake"):
        exit_code = cli.main([*map(str, words), "--json", *(["--lake", lake] if lake else [])])
        shown = capsys.readouterr()
        assert exit_code == code, shown.err
        assert PASSWORD not in shown.out + shown.err
        return json.loads(shown.out) if shown.out else shown.err

    return clwl


def rows(table, columns, lake="lake", **wanted):
    found = stored_rows(lake, table).to_pylist()
    matching = (x for x in found if wanted.items() <= x.items())
    return sorted((tuple(x[name] for name in columns.split()) for x in matching), key=repr)


def test_a_snapshot_is_skipped_until_something_changes(clwl, server):
    first = clwl("collect", "inventory.yml")
    queue = server.qmgrs["DEPOT1"].objects["queue", "PARCEL.BOOK"]
    queue["CURDEPTH"] = "12"
    second = clwl("collect", "inventory.yml")
    assert (second["unchanged"], second["snapshot_id"]) == (True, first["snapshot_id"])
    queue["PUT"] = "DISABLED"
    third = clwl("collect", "inventory.yml")
    assert rows("snapshots", "snapshot_id") == sorted((x["snapshot_id"],) for x in (first, third))


def test_no_answer_at_all_creates_no_lake(clwl, server, tmp_path):
    server.faults["*"] = refuse("QMGR")
    result = clwl("collect", "inventory.yml", "--allow-gaps", "--verbose", code=3)
    assert (result["collected"], result["snapshot_id"]) == ([], None)
    assert not (tmp_path / "lake").exists()


@pytest.mark.parametrize(
    "option", ["--timeout=0s", "--deadline=5", "--concurrency=0", "--always", "--out=ca.pem"]
)
def test_an_invalid_option_contacts_nobody(clwl, server, option):
    assert option.split("=")[0] in clwl("collect", "inventory.yml", option, code=2, lake=None)
    assert server.requests == []


@pytest.mark.usefixtures("clwl")
def test_collecting_without_a_lake_needs_no_spark(tmp_path):
    program = (
        "import sys; sys.modules.update(dict.fromkeys(['pyspark', 'pyarrow', 'pandas', 'numpy']));"
        "from clwl_spark.cli import main;"
        "assert main(['collect', 'missing.yml']) == 2; sys.exit(main(['collect', 'inventory.yml']))"
    )
    done = subprocess.run(
        [sys.executable, "-c", program], capture_output=True, text=True, check=False
    )
    assert done.returncode == 0, done.stderr
    assert len(list(tmp_path.glob("collected/*/*.json"))) == 7
