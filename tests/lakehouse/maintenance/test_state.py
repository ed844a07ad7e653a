"""`clwl state`: what the queue managers remember."""

from pathlib import Path
from typing import Any

import pytest

from clwl_spark.cli import main

pytestmark = pytest.mark.full


def test_a_folder_without_a_lake_is_an_error_and_not_an_empty_state(
    capsys: Any, tmp_path: Path
) -> None:
    assert main(["state", "--lake", str(tmp_path)]) == 2
    assert "no table 'messages'" in capsys.readouterr().err


@pytest.mark.parametrize(
    ("words", "said"),
    [
        (["export"], "clwl state export needs a file"),
        (["verify", "x"], "clwl state verify takes no file; remove x"),
        (["import", "x", "--replace", "--qmgr", "QM1"], "all queue managers; remove --qmgr"),
        (["export", "x", "--qmgr", "QM1"], "state export always applies to all queue managers"),
    ],
)
def test_invalid_arguments_are_rejected(capsys: Any, words: list[str], said: str) -> None:
    assert main(["state", *words, "--lake", "none"]) == 2
    assert said in capsys.readouterr().err
