"""The tutorial's files and folder. The README and the tutorial's page run its story."""

import pytest
from cli.readme_commands import ROOT

import clwl_spark as cw
from clwl_spark.cli import main
from clwl_spark.errors import LakeStateError
from clwl_spark.tools.demo.tutorial import FILES

pytestmark = [pytest.mark.full, pytest.mark.usefixtures("spark")]


@pytest.mark.slow
def test_a_users_own_monday_is_left_alone(tmp_path):
    with cw.lake(tmp_path / "lake", create=True) as lake:
        lake.ingest(FILES / "monday/dumps", "monday", valid_from="2026-10-05T06:00:00Z")
        with pytest.raises(LakeStateError):
            lake.demo(tutorial=tmp_path)


def test_a_file_is_rejected_as_the_folder(tmp_path):
    (tmp_path / "file").touch()
    assert main(["demo", f"--tutorial={tmp_path}/file", f"--lake={tmp_path}/lake"]) == 2


def test_the_tutorial_quotes_its_files_as_they_are():
    page = (ROOT / "docs/tutorial.md").read_text(encoding="utf-8")
    for name in ("two-depots.yml", "fix/DEPOT2.mqsc", "fix/HUB1.mqsc"):
        assert (FILES / name).read_text() in page
