"""A lake of the samples, worked on by whole commands: without Java, or over Spark Connect."""

import json
import os
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path
from typing import Any, Final

from support.lakes.lake_rows import stored_rows, tables_of

Clwl = Callable[[list[list[str]]], list[Any]]
"""Runs commands in a process, one after the other, and gives the document of each."""
PROGRAM: Final = Path(__file__).with_name("in_turn.py")
RECORDER: Final = PROGRAM.with_name("recorder.py")

OF_ONE_RUN: Final = frozenset(
    {
        "base_loaded_at",
        "digest",  # of ingested files, which includes loaded_at
        "engine",
        "event_id",
        "finished_at",
        "found_at",
        "judged_at",
        "load_id",
        "mark",  # It has the IDs of Delta tables.
        "events_digest",
        "loaded_at",
        "transaction_id",
        "query_id",
        "rejected_at",
        "report",
        "router_id",
        "run_id",
        "reused_from",
        "seconds",
        "snapshot_loaded_at",
        "started_at",
        "validation_id",
        "versions",
        "checkpoint",
        "memory_version",
        "messages_id",
        # How far hops are followed is in the checkpoint alone where a server has it.
        "outcomes_from",
        "outcomes_id",
        "outcomes_version",
        "stream",
        "worker_peak_mib",
    }
)
"""What two runs of the same work do not have in common."""
JOURNAL_TIMES: Final = frozenset({"found_after", "recorded_at"})
"""The times at which jobs ran. In another table, `recorded_at` is MQ's own time."""


def clwl(server: str | None) -> Clwl:
    """Commands in a process of their own, which knows of a server, or of none."""
    return _typed(_environment(server), [str(PROGRAM)], [])


def serverless(server: str, asked: Path) -> Clwl:
    """Commands with the profile `serverless`, in a process that knows of a server.

    Args:
        server: its address.
        asked: a file that gets what the server is asked for.
    """
    program = [str(RECORDER), str(asked)]
    return _typed(
        _environment(server), program, ["--profile", "serverless", "--set", "state_partitions=2"]
    )


def _typed(environment: dict[str, str], program: list[str], options: list[str]) -> Clwl:
    def run(commands: list[list[str]]) -> list[Any]:
        done = subprocess.run(
            [sys.executable, *program],
            input=json.dumps([[*words, *options, "--json"] for words in commands]),
            env=environment | {"PYTHONPATH": str(PROGRAM.parents[2])},
            capture_output=True,
            text=True,
            check=False,
        )
        assert done.returncode == 0, done.stderr
        answers = json.loads(done.stdout)
        for words, (code, _, said) in zip(commands, answers, strict=True):
            assert code == 0, (words, said)
        return [json.loads(out) for _, out, _ in answers]

    return run


def _environment(server: str | None) -> dict[str, str]:
    return {**os.environ, **({"SPARK_REMOTE": server} if server else {})}


def rows(lake: Path, table: str) -> list[str]:
    """A table's rows in order, without what two runs do not have in common."""
    found = stored_rows(lake, table)
    ignored = OF_ONE_RUN | JOURNAL_TIMES if table == "job_journal" else OF_ONE_RUN
    kept = [x for x in sorted(found.column_names) if x not in ignored]
    return sorted(map(str, found.select(kept).to_pylist()))


def tables(lake: Path) -> list[str]:
    """The lake's tables."""
    return sorted(tables_of(lake))


def comparable(document: Any) -> Any:
    """A document without what two runs do not have in common."""
    if isinstance(document, dict):
        return {x: comparable(y) for x, y in document.items() if x not in OF_ONE_RUN}
    if isinstance(document, str):
        # Commands that a report gives name their lake.
        return document.partition(" --lake ")[0]
    return [*map(comparable, document)] if isinstance(document, list) else document
