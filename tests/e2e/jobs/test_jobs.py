import runpy
import sys
from pathlib import Path

import pytest

pytestmark = pytest.mark.quick

SCRIPT = Path(__file__).parents[3] / "jobs" / "clwl.py"


@pytest.mark.parametrize(("option", "exit_code"), [("--help", 0), ("--no-such-option", 2)])
def test_the_script_exits_with_the_code_of_its_command(monkeypatch, option, exit_code):
    monkeypatch.setattr(sys, "argv", [str(SCRIPT), "route", option])
    with pytest.raises(SystemExit) as exited:
        runpy.run_path(str(SCRIPT), run_name="__main__")
    assert exited.value.code == exit_code
