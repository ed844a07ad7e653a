"""Lakes at `abfss://` and `gs://` have the rows of one on the disk, by one set of settings."""

import json
import os
import subprocess
import sys

import pytest
from cli.readme_commands import ROOT
from support.lakes.lake_rows import differing
from support.platforms.other_stores import azure_store, google_store

from clwl_spark.spark.filesystem import access
from clwl_spark.spark.filesystem.access import Storage
from clwl_spark.spark.filesystem.files import read_text, write_new

CLUSTER = ("--qmgrs", "6", "--instances", "3", "--on-open", "0.2", "--unknown", "0.01")
MESSAGES = 110_000
"""So many that Sail reads the files of outcomes itself."""


@pytest.fixture(scope="module", params=[azure_store, google_store])
def store(request, tmp_path_factory):
    """A store, and this process let in by it."""
    with (
        request.param(tmp_path_factory.mktemp("store")) as found,
        pytest.MonkeyPatch.context() as patched,
    ):
        patched.setenv(found.variable, found.key)
        access.use_storage(Storage(endpoint=found.endpoint))
        yield found
        access.use_storage(Storage())


def clwl(store, lake, *words, key=""):
    """A command that has ended in a process of its own, and has not told the key."""
    at = ["--lake", lake, "--engine", "embedded", "--set", f"storage.endpoint={store.endpoint}"]
    more = {} if words[0] in ("ask", "snapshots") else store.of_writers
    done = subprocess.run(
        [sys.executable, "-m", "clwl_spark", *map(str, [*words, *at]), "--json", "--verbose"],
        env=os.environ | more | {store.variable: key or store.key},
        cwd=ROOT,
        capture_output=True,
        text=True,
        check=False,
    )
    assert (key or store.key) not in done.stdout + done.stderr
    return done


def answer(store, lake, *words):
    done = clwl(store, lake, *words)
    assert done.returncode == 0, done.stderr[-3000:]
    return json.loads(done.stdout)


def test_tables_and_answers_are_those_of_the_disk(store, tmp_path):
    lakes, answers = [tmp_path / "lake", f"{store.root}/generated"], []
    for lake in lakes:
        answer(store, lake, "generate", "--messages", MESSAGES, *CLUSTER)
        assert answer(store, lake, "route")["messages"] == MESSAGES
        answers.append(answer(store, lake, "ask", "busiest-channels")["rows"])
    assert answers[0]
    assert answers[0] == answers[1]
    assert differing(*lakes) == set()


def test_the_readme_s_way_leads_from_texts_to_predictions_that_hold(store):
    lake = f"{store.root}/demo"
    valid = ("--snapshot", "demo", "--valid-from", "2026-09-14T06:00:00Z")
    answer(store, lake, "ingest", "data/samples/topology", *valid)
    answer(store, lake, "load", "data/samples/records")
    assert answer(store, lake, "route", "--hops", 2)["messages"] == 376
    assert all(x["files_after"] is not None for x in answer(store, lake, "maintain")["tables"])
    answer(store, lake, "conform", "--fail-under", 1)
    answer(store, lake, "what-if", "--change", "STOP CHANNEL(FREIGHT.DEPOT1) ON SHOP1")
    answer(store, lake, "state", "verify")


def test_a_commit_is_never_written_over(store):
    commit = f"{store.root}/table/_delta_log/{0:020}.json"
    assert [write_new(commit, x) for x in ("first", "second")] == [True, False]
    assert read_text(commit) == "first"


def test_who_is_not_let_in_is_told_so(store):
    done = clwl(store, f"{store.root}/demo", "snapshots", key=store.wrong_key)
    assert done.returncode == 3
    assert f"object store {store.root} cannot be used" in done.stderr.splitlines()[-1]
