import errno
import os
from pathlib import Path

import pytest
from deltalake.exceptions import DeltaError
from py4j.protocol import Py4JJavaError, Py4JNetworkError
from pyspark.errors import AnalysisException, PySparkException, StreamingQueryException

from clwl_spark.cli import main
from clwl_spark.cli.base.failures import describe_failure
from clwl_spark.cli.screen.output_files import write_output_file
from clwl_spark.errors import (
    MAKERS,
    CannotWriteError,
    InputError,
    LakeStateError,
    SetupError,
    UsageError,
)
from clwl_spark.lakehouse.store.creation import has_log
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.snapshots.catalog import run_semantics
from clwl_spark.tables import SNAPSHOTS, TABLES


def test_our_own_errors_keep_their_words():
    assert describe_failure(InputError("words")) == ("words", 2)
    assert describe_failure(SetupError("words")) == ("words", 3)


@pytest.mark.full
def test_a_name_that_no_folder_can_have_is_bad_input(tmp_path, capsys):
    assert main(["snapshots", "--lake", str(tmp_path / ("x" * 300))]) == 2
    assert "too long for its file system" in capsys.readouterr().err


@pytest.mark.full
def test_tables_and_the_commands_that_make_them_are_those_that_there_are(capsys):
    assert MAKERS.keys() <= TABLES.keys()
    for command in {x.split()[0] for makers in MAKERS.values() for x in makers}:
        assert main([command, "--help"]) == 0
        assert f"clwl {command}" in capsys.readouterr().out


def test_our_own_error_is_found_in_what_a_worker_or_java_made_of_it():
    text = (
        "[STREAM_FAILED] Query terminated: An exception was raised by the Python Proxy.\n"
        "Traceback (most recent call last):\n  File ...\n"
        "clwl_spark.errors.ExitFunctionError: the exit returned 3: return a list\n\n"
    )
    assert describe_failure(StreamingQueryException(text)) == (
        "the exit returned 3: return a list",
        2,
    )


@pytest.mark.parametrize(
    ("text", "sentence", "exit_code"),
    [
        (
            "[DELTA_CONCURRENT_APPEND.WITH_PARTITION_HINT] a file was added. SQLSTATE: 2D521",
            "a file was added: another writer changed the table",
            3,
        ),
        (
            (
                "[STREAM_FAILED] it failed\norg.apache.spark.SparkException: [DELTA_NOT_NULL_"
                "CONSTRAINT_VIOLATED] NOT NULL constraint violated for column: qmgr."
            ),
            "for column: qmgr: a required column is null",
            2,
        ),
        (
            "[DELTA_UNSUPPORTED_FEATURES_FOR_READ] Unsupported Delta read feature: x",
            "read feature: x: the table uses Delta features that this version does not support",
            2,
        ),
        (
            "[DELTA_CONFIGURE_SPARK_SESSION_WITH_EXTENSION_AND_CATALOG] This Delta operation\n...",
            "spark.sql.catalog.spark_catalog=org.apache.spark.sql.delta.catalog.DeltaCatalog",
            2,
        ),
        ("[INTERNAL_ERROR] The plan\nhas two lines", "[INTERNAL_ERROR] The plan; run with", 3),
    ],
)
def test_sparks_errors_are_one_line_with_advice(text, sentence, exit_code):
    said, code = describe_failure(AnalysisException(text))
    assert sentence in said
    assert "\n" not in said
    assert "SQLSTATE" not in said
    assert code == exit_code


@pytest.mark.parametrize(
    ("error", "sentence"),
    [
        (OSError(28, "No space left on device"), "free some space"),
        (DeltaError("Unable to copy: No space left on device (os error 28)"), "free some space"),
        (
            PermissionError(13, "Permission denied", "lake/runs"),
            "read and write permission",
        ),
    ],
)
def test_a_disk_that_takes_nothing_is_told_with_what_to_do(error, sentence):
    said, code = describe_failure(error)
    assert sentence in said
    assert "--verbose" not in said
    assert code == 3


def test_a_file_is_written_whole_or_not_at_all(tmp_path, monkeypatch):
    file = tmp_path / "new" / "page.html"
    write_output_file(file, "old", "--html")

    def half(path, text, encoding):
        path.write_bytes(text[:1].encode(encoding))
        raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))

    with monkeypatch.context() as patched:
        patched.setattr(Path, "write_text", half)
        with pytest.raises(CannotWriteError, match=r"write --html .*page\.html: .*disk space"):
            write_output_file(file, "new", "--html")
    assert [x.read_text() for x in file.parent.iterdir()] == ["old"]
    with pytest.raises(UsageError, match="Choose a path"):
        write_output_file(file / "below a file", "new", "--html")


@pytest.mark.full
def test_what_cannot_be_written_or_read_leaves_no_folder(tmp_path, capsys):
    words = ["report", "--lake", str(tmp_path / "nowhere"), "--out"]
    assert main([*words, str(tmp_path / "new" / "report")]) == 2
    (tmp_path / "file").touch()
    assert main([*words, str(tmp_path / "file" / "report")]) == 2
    assert "is a file. Specify a folder" in capsys.readouterr().err
    assert [x.name for x in tmp_path.iterdir()] == ["file"]


def test_a_lake_of_a_newer_version_is_told():
    row = {"algorithm": "v9", "null_open_id": None}
    assert run_semantics(row).algorithm == "v9"
    for newer in ({"null_open_id": "guessed"}, {"algorithm": "v10"}):
        with pytest.raises(LakeStateError, match="Use that version"):
            run_semantics(row | newer)


def test_a_failed_worker_is_told_by_the_last_line_of_its_traceback():
    text = "Job aborted\nTraceback (most recent call last):\n  File x\nZeroDivisionError: by zero\n"
    said, code = describe_failure(PySparkException(text))
    assert said.startswith("a Python worker failed: ZeroDivisionError: by zero")
    assert code == 3


def test_a_call_that_broke_off_says_how():
    text = (
        "<_InactiveRpcError of RPC that terminated with:\n\tstatus = StatusCode.INTERNAL\n"
        '\tdetails = "lock poisoned"\n\tdebug_error_string = "{grpc_status:13}"\n>'
    )
    assert describe_failure(PySparkException(text))[0].startswith("INTERNAL: lock poisoned; ")
    assert describe_failure(PySparkException(text.replace("lock poisoned", "")))[0].startswith(
        "INTERNAL; "
    )


def test_executors_that_lack_a_library_have_a_remedy():
    text = "Job aborted\nTraceback:\n  File x\nModuleNotFoundError: No module named 'pyarrow'\n"
    said, code = describe_failure(PySparkException(text))
    assert said.startswith("ModuleNotFoundError: No module named 'pyarrow': ")
    assert "PYSPARK_PYTHON" in said
    assert code == 3


def test_java_that_is_gone_and_a_library_that_is_missing_have_a_remedy():
    assert "JVM exited" in describe_failure(Py4JNetworkError("gone"))[0]
    assert "clwl doctor" in describe_failure(ImportError("No module named 'numba'"))[0]
    lacking = ImportError("No module named 'pyarrow'", name="pyarrow.compute")
    assert describe_failure(lacking)[0].endswith("not installed; run: pip install 'pyarrow>=18'")


@pytest.mark.full
@pytest.mark.slow
def test_a_row_that_a_constraint_refuses_is_bad_input(spark, tmp_path):
    lake = Lake(spark, str(tmp_path))
    lake.create([SNAPSHOTS])
    row = ("S1", None, "PERHAPS", *[None] * (len(SNAPSHOTS.names) - 3))
    with pytest.raises((PySparkException, Py4JJavaError, InputError)) as caught:
        lake.append("snapshots", spark.createDataFrame([row], SNAPSHOTS.schema))
    said, code = describe_failure(caught.value)
    assert "status" in said
    assert "a row breaks a CHECK constraint" in said
    assert said.endswith("; correct the row")
    assert code == 2


def test_a_name_that_was_typed_in_another_encoding_is_bad_input():
    with pytest.raises(UnicodeEncodeError) as raised:
        "gr\udcfcn".encode()
    sentence, code = describe_failure(raised.value)
    assert code == 2
    assert "not valid UTF-8" in sentence


def test_a_table_whose_log_cannot_be_checked_does_not_count_as_missing(tmp_path):
    (tmp_path / "_delta_log").symlink_to("_delta_log")  # Unlike a permission, this stops root too.
    with pytest.raises(OSError, match="_delta_log"):
        has_log(str(tmp_path))
