"""Run the examples of a manual's pages in one other process, which has no Java."""

import json
import os
import shutil
import subprocess
import sys
from contextlib import contextmanager
from pathlib import Path

from cli.readme_commands import ROOT, Step, as_json
from support.lakes.templates import template

PROGRAM = Path(__file__).with_name("readme_commands.py")
WIDTH = "130"
MAKE_DEMO = "clwl demo --lake build/demo-lake"


@contextmanager
def page_runner(top):
    """Yield a function that runs a page's steps in a folder, with `data` as the sample files.

    It returns each step's exit code, standard output and standard error.
    """
    log = top / "stderr.txt"

    def run_steps(folder, steps):
        print(json.dumps([str(folder), as_json(steps)]), file=process.stdin, flush=True)
        answer = process.stdout.readline()
        assert answer, log.read_text()
        assert not (top / "java was called").exists()
        return json.loads(answer)

    def build_demo(folder):
        [(code, _, errors)] = run_steps(folder, [Step("clwl", 0, MAKE_DEMO)])
        assert code == 0, errors

    def run_page(folder, steps, data=ROOT / "data"):
        (folder / "data").symlink_to(data)
        run = [x.what for x in steps if x.kind != "said"]
        if MAKE_DEMO not in run and any("build/demo-lake" in x for x in run):
            shutil.copytree(template(MAKE_DEMO, build_demo) / "build", folder / "build")
        return run_steps(folder, steps)

    with (
        log.open("w") as errors,
        subprocess.Popen(
            [sys.executable, str(PROGRAM)],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=errors,
            cwd=top,
            env=_without_java(top),
            text=True,
        ) as process,
    ):
        yield run_page


def _without_java(folder: Path) -> dict[str, str]:
    """Variables with which a Java that is called leaves a note."""
    program = folder / "bin" / "java"
    program.parent.mkdir()
    program.write_text(f'#!/bin/sh\ntouch "{folder}/java was called"\nexit 1\n')
    program.chmod(0o755)
    known = {x: y for x, y in os.environ.items() if "SPARK" not in x}
    return known | {
        "PATH": f"{program.parent}:/usr/bin:/bin",
        "JAVA_HOME": str(folder),
        "COLUMNS": WIDTH,
        "PYTHONPATH": f"{ROOT}:{ROOT / 'tests'}",
    }
