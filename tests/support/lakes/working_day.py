"""A day's commands on the samples, wherever a lake may be: what they say, and the tables then.

As a program it types the lines of the file `commands` in one session, which is started as `clwl`
starts one, and leaves their answers and copies of the lake's tables in the current folder: a
catalog's managed tables, and some stores, are read by Spark alone.
"""

import json
import os
import subprocess
import sys
import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from shlex import split
from typing import Any

from deltalake import write_deltalake
from e2e.connect.in_turn import answer
from e2e.connect.sides import comparable, rows, tables

from clwl_spark.lakehouse.store.sessions import choose_engine, lake_from_settings, session_for
from clwl_spark.settings import read_settings
from clwl_spark.spark.conf import SMALL_WORK
from clwl_spark.spark.filesystem import access
from clwl_spark.tables import LEDGER, TABLES
from support.lakes.lake_rows import unmatched_tables

TESTS = Path(__file__).parents[2]
SAMPLES = TESTS.parent / "data" / "samples"
PUT = "--from SHOP1 --object PARCEL.IN"
CHANNEL = "--qmgr SHOP1 --channel FREIGHT.DEPOT1"
OF_THE_NIGHT = {
    "night.mqsc": "* Queue manager name: DEPOT1\nALTER QLOCAL(PARCEL.BOOK) CLWLPRTY(9)\n",
    "puts.csv": "qmgr,put_seq,put_time,object_name\n"
    + "".join(f"SHOP1,{2**62 + x},2026-09-14T21:{x:02}:00Z,PARCEL.IN\n" for x in range(60)),
}
MORNING = (
    f"ingest '{SAMPLES}/topology' --snapshot demo --valid-from 2026-09-14T06:00:00Z",
    f"load '{SAMPLES}/records'",
    "route --hops 0",
    f"explain {PUT}",
)
"""From texts to outcomes: tables made, replaced, merged, appended to, and a stream."""
WHOLE_DAY = (
    *MORNING,
    "init",
    "validate",
    "conform",
    "ingest ../night.mqsc --base demo --snapshot night --valid-from 2026-09-14T20:00:00Z",
    "load ../puts.csv",
    "route --hops 2",
    "snapshots",
    "diff demo night",
    "what-if --snapshot demo --change 'STOP CHANNEL(FREIGHT.DEPOT1) ON SHOP1'",
    "ask busiest-channels",
    "report --out report",
    f"reallocate {CHANNEL} --status STOPPED --backlog 20 --at 2026-09-14T22:00:00Z",
    "state",
    "upgrade",
    "metrics",
    "maintain",
    "route",
)


def tutorial_day(day: str) -> str:
    """Return the tutorial's command for a day."""
    files = SAMPLES / "tutorial" / day
    inputs = f"--topology '{files}/dumps' --records '{files}/records'"
    return f"daily --snapshot {day} {inputs} --fail-on never"


TUTORIAL = (*map(tutorial_day, ("monday", "tuesday", "wednesday")), "ask outages", "ask arrivals")
"""The tutorial's three days, and its questions to the views."""
OF_THEIR_PLACE = ("maintain", "metrics", "ask --create-views")
"""Commands that tell of files, engines and catalogs."""
ON_SPARK = {"engine": "spark", "state_partitions": "2"}


@dataclass(frozen=True)
class Launcher:
    """The command that starts a Python program, such as `spark-submit`, and its variables."""

    command: Sequence[str] = (sys.executable,)
    environment: Mapping[str, str] | None = None


THIS_PYTHON = Launcher()


def worked(
    folder: Path,
    commands: tuple[str, ...],
    settings: Mapping[str, str],
    launcher: Launcher = THIS_PYTHON,
) -> list[Any]:
    """The documents of commands, which all end well; `folder/tables` has the lake's tables."""
    folder.mkdir()
    (folder / "commands").write_text("\n".join(commands))
    done = subprocess.run(
        [*launcher.command, __file__, *(f"{x}={y}" for x, y in settings.items())],
        env=launcher.environment or os.environ | {"PYTHONPATH": str(TESTS)},
        cwd=folder,
        capture_output=True,
        text=True,
        check=False,
    )
    (folder / "stderr").write_text(done.stderr)
    assert done.returncode == 0, done.stdout[-3000:] + done.stderr[-3000:]
    answers = [*map(json.loads, (folder / "answers").read_text().splitlines())]
    assert not [(x["command"], x["err"][-1500:]) for x in answers if x["code"]]
    return [json.loads(x["out"]) for x in answers]


def assert_as_on_the_disk(
    folder: Path,
    commands: tuple[str, ...],
    settings: Mapping[str, str],
    launcher: Launcher = THIS_PYTHON,
) -> dict[str, Any]:
    """Spark says and writes there what `embedded` does in a folder; its documents by command."""
    for name, text in OF_THE_NIGHT.items():
        (folder / name).write_text(text)
    shared = tuple(x for x in commands if x not in OF_THEIR_PLACE)
    lake, place = str(folder / "lake"), settings.get("lake") or settings["catalog"]
    wanted = worked(folder / "here", shared, {"lake": lake, "engine": "embedded"})
    said = worked(folder / "there", commands, ON_SPARK | settings, launcher)
    found = [x for command, x in zip(commands, said, strict=True) if command in shared]
    for command, one, other in zip(shared, found, wanted, strict=True):
        assert _anywhere(one, place) == _anywhere(other, lake), command
    # A catalog's views need tables that a folder gets only with their first rows.
    if "ask --create-views" not in commands:
        assert not unmatched_tables(folder / "here" / "tables", folder / "there" / "tables")
    assert_same_rows(folder / "there", folder / "here")
    return dict(zip(commands, said, strict=True))


def assert_same_rows(found: Path, wanted: Path) -> None:
    """Compare the copies of the tables that `worked` has left in two folders."""
    found, wanted = found / "tables", wanted / "tables"
    assert rows(found, "outcomes")
    for table in sorted({*tables(found), *tables(wanted)}):
        assert _rows_if_any(found, table) == _rows_if_any(wanted, table), table


def _rows_if_any(lake: Path, table: str) -> list[str]:
    found = rows(lake, table) if (lake / table).exists() else []
    # `loads` has each file's absolute path, and each side runs in a folder of its own.
    return [row.replace(f"{lake.parent}/../", "../") for row in found]


def _anywhere(document: Any, place: str) -> Any:
    text = json.dumps(document).replace(place, "LAKE").replace("--catalog", "--lake")
    return comparable(json.loads(text))


def _type(assignments: list[str]) -> None:
    settings = read_settings(None, assignments, {})
    access.use_storage(settings.storage)
    options = [word for x in assignments for word in ("--set", x)]
    few = {"spark.sql.shuffle.partitions": "1", "spark.databricks.delta.snapshotPartitions": "1"}
    with (
        session_for(choose_engine(settings, None), settings, "a day", SMALL_WORK | few) as session,
        Path("answers").open("w", buffering=1) as answers,
    ):
        for command in Path("commands").read_text().splitlines():
            began = time.monotonic()
            code, out, err = answer([*split(command), *options, "--json", "--verbose"])
            told = {"command": command.strip(), "code": code, "out": out, "err": err}
            print(json.dumps(told | {"seconds": time.monotonic() - began}), file=answers)
        lake = lake_from_settings(session, settings)
        for table in filter(lake.exists, TABLES.keys() - {LEDGER.name}):
            write_deltalake(Path("tables", table), lake.in_memory(table))


if __name__ == "__main__":
    _type(sys.argv[1:])
