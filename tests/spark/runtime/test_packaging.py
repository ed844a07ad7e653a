import re
import subprocess
import tomllib
from pathlib import Path

import pytest
from packaging.requirements import Requirement
from packaging.utils import canonicalize_name

from clwl_spark import __version__
from clwl_spark.spark.libraries import REQUIREMENTS, SPARKS_OF_SAIL, release_of
from clwl_spark.spark.runtime.jars import DELTA_JARS, jars_for

ROOT = Path(__file__).parents[3]
LOCK = (ROOT / "requirements/dev.txt").read_text()
LOCK_OF_DOCS = (ROOT / "requirements/docs.txt").read_text()
PROJECT = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]
BLOCK = re.compile(r"^[a-z][^\n]*(?:\n {4}[^\n]*)*", re.MULTILINE)


def requirement_of(block):
    return Requirement(block.splitlines()[0].rstrip(" \\"))


BLOCKS = BLOCK.findall(LOCK)
LOCKED = [requirement_of(block) for block in BLOCKS]


def test_the_lock_names_no_place_to_fetch_from():
    assert not re.search(r"https?:|--index|--extra-index|--find-links|file:|@", LOCK)


def test_every_locked_library_has_one_version_and_its_hashes():
    assert BLOCKS
    for block, requirement in zip(BLOCKS, LOCKED, strict=True):
        assert str(requirement.specifier).startswith("=="), requirement
        assert "--hash=sha256:" in block, requirement


def test_the_lock_answers_every_requirement_of_the_project():
    extras = PROJECT["optional-dependencies"]
    (everything,) = map(Requirement, extras["all"])
    wanted = [*PROJECT["dependencies"], *extras["dev"]]
    wanted += [x for name in everything.extras for x in extras[name]]
    for requirement in map(Requirement, wanted):
        if requirement.name == everything.name:
            continue
        versions = [
            str(locked.specifier).removeprefix("==")
            for locked in LOCKED
            if canonicalize_name(locked.name) == canonicalize_name(requirement.name)
        ]
        assert versions, requirement
        assert all(requirement.specifier.contains(version) for version in versions), requirement


def test_the_lock_of_the_docs_answers_its_extra_and_agrees_with_the_other():
    assert not re.search(r"https?:|--index|--extra-index|--find-links|file:|@", LOCK_OF_DOCS)
    blocks = BLOCK.findall(LOCK_OF_DOCS)
    assert all("--hash=sha256:" in x for x in blocks)
    found = {canonicalize_name(x.name): str(x.specifier) for x in map(requirement_of, blocks)}
    for requirement in map(Requirement, PROJECT["optional-dependencies"]["docs"]):
        assert requirement.specifier.contains(found[canonicalize_name(requirement.name)][2:])
    for locked in LOCKED:
        same = str(locked.specifier) == found.get(canonicalize_name(locked.name))
        assert same or canonicalize_name(locked.name) not in found or locked.marker, locked


def test_the_runtime_lock_is_the_development_lock_without_the_tools():
    runtime = {
        str(requirement_of(x))
        for x in BLOCK.findall((ROOT / "requirements/runtime.txt").read_text())
    }
    pins = {x.partition(";")[0] for x in runtime}
    assert pins < {str(x).partition(";")[0] for x in LOCKED}
    names = {Requirement(x).name for x in pins}
    assert {canonicalize_name(Requirement(x).name) for x in PROJECT["dependencies"]} <= names
    assert not names & {"pytest", "mypy", "ruff", "hypothesis"}


def test_the_code_agrees_with_the_project_file_on_versions():
    extras = PROJECT["optional-dependencies"]
    assert __version__ == PROJECT["version"]
    assert set(REQUIREMENTS.values()) <= {
        *PROJECT["dependencies"],
        *extras["java"],
        *extras["lineage"],
    }
    assert [f"delta-spark=={x.version}" for x in DELTA_JARS] == extras["spark"] * 2


@pytest.mark.parametrize("version", ["4.0.0", "4.0.1", "4.1.1", "4.2.1", "4.3.0", "4.4.0"])
def test_pip_accepts_the_pysparks_with_which_both_engines_run(version):
    has_both_engines = bool(jars_for(version)) and release_of(version) in SPARKS_OF_SAIL
    assert Requirement(REQUIREMENTS["pyspark"]).specifier.contains(version) is has_both_engines


@pytest.mark.full
def test_make_alone_lists_what_can_be_made():
    done = subprocess.run(["make"], cwd=ROOT, capture_output=True, text=True, check=True)
    listed = {line.split()[1] for line in done.stdout.splitlines() if line.startswith("  make ")}
    assert listed >= {"help", "setup", "demo", "test", "bench", "lint", "doctor", "clean"}


@pytest.mark.full
def test_an_unsupported_python_is_refused_with_a_remedy(tmp_path):
    (tmp_path / "requirements").mkdir()
    for name in ("Makefile", "requirements/runtime.txt", "requirements/dev.txt", "pyproject.toml"):
        (tmp_path / name).write_bytes((ROOT / name).read_bytes())
    done = subprocess.run(
        ["make", "setup", "PYTHON=false"], cwd=tmp_path, capture_output=True, text=True, check=False
    )
    assert done.returncode != 0
    assert "clwl needs Python 3.11 to 3.14" in done.stderr
    assert "uv python install 3.14" in done.stderr
    assert not (tmp_path / ".venv").exists()
