"""`make test-full` on a project of two test files."""

import json
import os
import subprocess
import sys
from pathlib import Path

import full_tier
import pytest

DAILY_FILE = "tests/pipeline/test_day.py"
OTHER_FILE = "tests/analyses/test_other.py"
INTERRUPTS_ONCE = """
import os, pathlib, signal

def test_other():
    mark = pathlib.Path("interrupted")
    if not mark.exists():
        mark.touch()
        os.kill(os.getppid(), signal.SIGTERM)
        signal.pause()
"""


def commit(files):
    for name, text in files.items():
        Path(name).parent.mkdir(parents=True, exist_ok=True)
        Path(name).write_text(text)
    full_tier.git("add", *files)
    full_tier.git("-c", "user.name=Test", "-c", "user.email=test@example.com", "commit", "-m", "A")


def run(*options):
    """Return the exit code, and the shards that started."""
    done = subprocess.run(
        [sys.executable, full_tier.__file__, *options],
        env=os.environ | {"PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"},
        capture_output=True,
        text=True,
        check=False,
    )
    started = [line.split(":")[0] for line in done.stdout.splitlines() if ": started" in line]
    return done.returncode, started


@pytest.mark.full
def test_an_interrupted_run_finishes_its_commit_before_the_next_is_tested(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    full_tier.git("init")
    commit(
        {
            "Makefile": f"test-setup:\n\tln -sfn '{sys.prefix}' .venv\n",
            "pytest.ini": "",
            "tests/durations.json": '{"embedded": {"tests/deleted.py": 1}, "jvm": {}}',
            DAILY_FILE: "def test_day(): pass",
            OTHER_FILE: INTERRUPTS_ONCE,
        }
    )
    assert run() == (1, ["daily-embedded-1", "embedded-1"])

    commit({OTHER_FILE: "def test_other(): assert False"})
    assert run() == (0, ["embedded-1"])
    assert run() == (1, ["daily-embedded-1", "embedded-1"])
    assert run() == (1, ["embedded-1"])

    run("--refresh-durations")
    assert list(json.loads(Path("tests/durations.json").read_text())["embedded"]) == [DAILY_FILE]


def test_every_file_is_in_one_shard_even_if_it_is_new_or_too_long():
    durations = {"first": 30, "long": 500, "last": 30}
    shards = full_tier.pack(["first", "new", "long", "last"], durations, limit=100)
    assert shards == [["first", "new"], ["long"], ["last"]]
