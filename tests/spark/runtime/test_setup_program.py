import subprocess
import sys

import pytest


@pytest.mark.full
def test_the_setup_program_fails_without_a_usable_java(tmp_path, monkeypatch):
    monkeypatch.setenv("CLWL_JAVA_HOME", str(tmp_path))
    command = [sys.executable, "-m", "clwl_spark.spark.runtime"]
    done = subprocess.run(command, capture_output=True, check=False)
    assert done.returncode == 3
    assert b"CLWL_JAVA_HOME" in done.stderr
