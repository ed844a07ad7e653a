"""Rebuild a lake as it was after each Delta commit of some work, whichever tables that wrote.

A kill leaves the data files that were not committed yet, so only the logs are cut.
"""

import shutil
from pathlib import Path


def commits_of(lake: Path) -> list[Path]:
    """Return the commit files of all tables, oldest first and relative to the lake."""
    files = lake.glob("**/_delta_log/*.json")
    in_order = sorted(files, key=lambda file: (file.stat().st_mtime_ns, file))
    return [file.relative_to(lake) for file in in_order]


def copy_without(lake: Path, commits: list[Path], copy: Path) -> Path:
    """Copy a lake without its last commits."""
    shutil.copytree(lake, copy)
    for commit in commits:
        log = (copy / commit).parent
        for file in log.glob(f"{commit.stem}.*"):
            if "checkpoint" in file.name:
                (log / "_last_checkpoint").unlink(missing_ok=True)
            file.unlink()
        if log.exists() and not any(log.glob("*.json")):
            shutil.rmtree(log.parent)
    return copy
