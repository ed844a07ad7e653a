"""A missing library or an old Spark gives one clear error, in the command line and in Python."""

import subprocess
import sys

import pytest

from clwl_spark.errors import SetupError
from clwl_spark.spark import libraries
from clwl_spark.spark.libraries import spark_too_old

WITHOUT_PYARROW = "import sys; sys.modules['pyarrow'] = None"
SPARK_3_4 = "import pyspark; pyspark.__version__ = '3.4.4'"
SPARK_3_3 = (
    "import pyspark, sys; pyspark.__version__ = '3.3.4'; sys.modules['pyspark.errors'] = None"
)
FAULTS = [(WITHOUT_PYARROW, "pyarrow>=18"), (SPARK_3_4, "3.4.4"), (SPARK_3_3, "3.3.4")]


def run(program, folder):
    command = [sys.executable, "-c", program]
    return subprocess.run(command, cwd=folder, capture_output=True, text=True, check=False)


@pytest.mark.parametrize(
    ("version", "is_too_old"),
    [("3.4.4", True), ("3.5.0", False), ("3.5.2-amzn-1", False), ("4.0.0.dev2", False)],
)
def test_spark_3_5_is_the_oldest(version, is_too_old):
    assert bool(spark_too_old(version)) is is_too_old


@pytest.mark.parametrize(
    "error",
    [
        ImportError("pyarrow requires NumPy 2.0 or newer, found 1.26.4"),
        ImportError("No module named 'pyarrow'", name="pyarrow"),
    ],
)
def test_with_numpy_1_the_remedy_is_a_pyarrow_that_works_with_it(error, monkeypatch):
    monkeypatch.setattr(libraries.metadata, "version", lambda _: "1.26.4")
    assert "'pyarrow>=18,<26'" in libraries.describe_import_error(error)


@pytest.mark.full
@pytest.mark.parametrize("arguments", [["doctor"], ["init", "--lake=lake"]])
@pytest.mark.parametrize(("fault", "cause"), FAULTS)
def test_a_command_names_the_cause_and_gives_no_verdict(fault, cause, arguments, tmp_path):
    program = f"{fault}; from clwl_spark.cli import main; raise SystemExit(main({arguments}))"
    done = run(program, tmp_path)
    assert done.returncode == SetupError.exit_code
    assert cause in done.stdout + done.stderr
    assert "Traceback" not in done.stderr


@pytest.mark.full
@pytest.mark.parametrize(("fault", "cause"), FAULTS)
def test_the_python_api_names_the_cause(fault, cause, tmp_path):
    done = run(f"{fault}; import clwl_spark as cw; cw.lake('lake', create=True)", tmp_path)
    assert cause in done.stderr.splitlines()[-1]
