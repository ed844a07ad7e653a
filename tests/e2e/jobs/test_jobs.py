import importlib.util
from pathlib import Path

import pytest

pytestmark = pytest.mark.full

JOBS = Path(__file__).parents[3] / "jobs"
COMMANDS = sorted(set(JOBS.glob("*.py")) - set(JOBS.glob("*_orders.py")))


def job(name):
    spec = importlib.util.spec_from_file_location(f"job_{name}", JOBS / f"{name}.py")
    module = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(module)
    return module.main


@pytest.mark.usefixtures("spark")
def test_the_ingest_job_ends_with_the_commands_exit_code(capsys, tmp_path):
    missing = str(tmp_path / "none.txt")
    words = [missing, "--snapshot", "s", "--lake", str(tmp_path / "lake")]
    assert job("ingest")(words) == 2
    assert capsys.readouterr().err.startswith("clwl: ")


@pytest.mark.quick
@pytest.mark.parametrize("path", COMMANDS, ids=lambda path: path.stem)
def test_a_job_is_the_command_of_its_name(capsys, path):
    is_any = path.stem == "clwl"
    assert job(path.stem)([*(["route"] if is_any else []), "--help"]) == 0
    named = "route" if is_any else path.stem.strip("_").replace("_", "-")
    assert f"Usage: clwl {named} " in capsys.readouterr().out
