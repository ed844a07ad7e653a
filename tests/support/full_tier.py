"""`make test-full`: test one commit in its own worktree, in shards that survive an interruption.

The worktree has its own `.venv`, so nothing that happens in the checkout can affect a run.
"""

import argparse
import fcntl
import hashlib
import json
import os
import shutil
import signal
import subprocess
import sys
import time
from collections import Counter
from pathlib import Path
from xml.etree import ElementTree as ET

from tiers import DAILY_JOB_TESTS

RUNS = Path("build/test-full").absolute()
TREE = RUNS / "tree"
DURATIONS = Path("tests/durations.json")
PYTEST = (TREE / ".venv/bin/python", "-m", "pytest")
ENVIRONMENT = os.environ | {"PYTHONDONTWRITEBYTECODE": "", "PYTHONPATH": str(TREE)}
NO_TESTS_COLLECTED = 5

MARKERS = {
    "embedded": "not (spark or java or platforms)",
    "jvm": "(spark or java) and not platforms",
}
# A JVM's shard is longer, because each one has to warm up.
SHARD_SECONDS = {"embedded": 600, "jvm": 1200}
NEW_FILE_SECONDS = 60


def git(*arguments):
    done = subprocess.run(["git", *arguments], capture_output=True, text=True, check=False)
    if done.returncode:
        sys.exit(f"The full tier needs a commit to test, but git failed: {done.stderr.strip()}")
    return done.stdout.strip()


def check_out(commit):
    if (TREE / ".git").exists():
        git("-C", TREE, "checkout", "--force", "--detach", commit)
    else:
        # --force: git still lists a worktree that `make clean` has deleted.
        git("worktree", "add", "--force", "--detach", TREE, commit)
    if subprocess.run(["make", "--silent", "test-setup"], cwd=TREE, check=False).returncode:
        sys.exit(f"The libraries could not be installed in {TREE}.")


def collect_files(engine, selection):
    command = [*PYTEST, "--collect-only", "-q", "-m", MARKERS[engine], *selection]
    done = subprocess.run(
        command, cwd=TREE, env=ENVIRONMENT, capture_output=True, text=True, check=False
    )
    if done.returncode not in (0, NO_TESTS_COLLECTED):
        sys.exit(f"pytest could not collect the tests:\n{done.stdout[-5000:]}{done.stderr}")
    return sorted({line.partition("::")[0] for line in done.stdout.splitlines() if ".py::" in line})


def pack(files, durations, limit):
    """Split the files into groups of up to `limit` seconds. A longer file gets its own group."""
    groups = []
    seconds_left = 0
    for file in files:
        seconds = durations.get(file, NEW_FILE_SECONDS)
        if not groups or seconds > seconds_left:
            groups.append([])
            seconds_left = limit
        groups[-1].append(file)
        seconds_left -= seconds
    return groups


def plan_shards(selection):
    """Return each shard's engine and files by its name, in the order in which they run."""
    durations = json.loads((TREE / DURATIONS).read_text())
    files = {engine: collect_files(engine, selection) for engine in MARKERS}
    shards = {}
    for prefix, is_daily in (("daily-", True), ("", False)):
        for engine, found in files.items():
            part = [file for file in found if file.startswith(DAILY_JOB_TESTS) == is_daily]
            groups = pack(part, durations[engine], SHARD_SECONDS[engine])
            for number, group in enumerate(groups, start=1):
                shards[f"{prefix}{engine}-{number}"] = {"engine": engine, "files": group}
    if not shards:
        sys.exit(f"{' '.join(selection)} has no tests of the full tier.")
    return shards


def shards_with(folder, result):
    return {stamp.stem for stamp in folder.glob(f"*.{result}")}


def open_run(folder, selection, revision):
    """Return the commit and shards of the run to continue, or else of a new one."""
    commit = git("rev-parse", "--verify", f"{revision or 'HEAD'}^{{commit}}")
    file = folder / "run.json"
    if file.exists():
        run = json.loads(file.read_text())
        not_passed = set(run["shards"]) - shards_with(folder, "passed")
        not_finished = not_passed - shards_with(folder, "failed")
        if (not_passed and run["commit"] == commit) or (not_finished and not revision):
            check_out(run["commit"])
            return run

    check_out(commit)
    run = {"commit": commit, "shards": plan_shards(selection)}
    shutil.rmtree(folder, ignore_errors=True)
    folder.mkdir()
    file.write_text(json.dumps(run, indent=1))
    return run


def start_shard(folder, name, shard):
    command = [*PYTEST, "-m", MARKERS[shard["engine"]], "--durations=25", *shard["files"]]
    command += [f"--junit-xml={folder / name}.xml", "-o", "junit_family=xunit1"]
    environment = ENVIRONMENT | {"CLWL_TEST_LAKES": str(folder / "lakes")}
    print(f"{name}: started, see {os.path.relpath(folder / name)}.log")
    with (folder / f"{name}.log").open("w") as log:
        return subprocess.Popen(command, cwd=TREE, env=environment, stdout=log, stderr=log)


def finish_shard(folder, name, exit_code):
    (folder / f"{name}.{'failed' if exit_code else 'passed'}").touch()
    lines = (folder / f"{name}.log").read_text(errors="replace").splitlines()
    failures = [line for line in lines if line.startswith(("FAILED ", "ERROR "))]
    for line in failures + lines[-1:]:
        print(f"{name}: {line}")


def stop_shard(process):
    process.terminate()
    try:
        process.wait(timeout=5)
    except subprocess.TimeoutExpired:
        # A command that a test runs in its own process handles the signal, and pytest continues.
        process.kill()
        process.wait()


def run_shards(folder, shards, jobs):
    waiting = [name for name in shards if name not in shards_with(folder, "passed")]
    running = {}
    try:
        while waiting or running:
            if waiting and len(running) < jobs:
                name = waiting.pop(0)
                running[name] = start_shard(folder, name, shards[name])
            time.sleep(0.1)
            for name, process in list(running.items()):
                if process.poll() is not None:
                    del running[name]
                    finish_shard(folder, name, process.returncode)
    finally:
        for process in running.values():
            stop_shard(process)


def run_tier(options):
    # Each selection has its own run, so that a small one does not discard a long one's shards.
    settings = sorted(item for item in os.environ.items() if item[0].startswith("CLWL_"))
    folder = RUNS / hashlib.sha256(repr((options.tests, settings)).encode()).hexdigest()[:8]
    run = open_run(folder, options.tests, options.commit)
    shards = run["shards"]
    wanted = options.only.split() or list(shards)
    if not set(wanted) <= set(shards):
        sys.exit(f"ONLY={options.only} names an unknown shard. Choose from: {' '.join(shards)}")

    def print_progress():
        if run["commit"] != git("rev-parse", "HEAD"):
            print("This run does not test the checkout's commit. To test that, add COMMIT=HEAD.")
        if git("status", "--porcelain"):
            print("Uncommitted changes are not tested.")
        passed = len(shards_with(folder, "passed"))
        print(f"Commit {run['commit'][:8]}: {passed} of {len(shards)} shards have passed.")

    print_progress()
    run_shards(folder, {name: shards[name] for name in wanted}, max(options.jobs, 1))
    shutil.rmtree(folder / "lakes", ignore_errors=True)
    print_progress()
    return 0 if set(wanted) <= shards_with(folder, "passed") else 1


def refresh_durations():
    """Store how long each file took in the latest shard that passed with it."""
    durations = json.loads(DURATIONS.read_text())
    for stamp in sorted(RUNS.glob("*/*.passed"), key=os.path.getmtime):
        shard = json.loads((stamp.parent / "run.json").read_text())["shards"][stamp.stem]
        seconds = Counter()
        for case in ET.parse(stamp.with_suffix(".xml")).iter("testcase"):  # noqa: S314
            seconds[case.get("file")] += float(case.get("time"))
        for file in shard["files"]:
            durations[shard["engine"]][file] = round(seconds[file])
    for engine, files in durations.items():
        durations[engine] = {file: files[file] for file in sorted(files) if Path(file).exists()}
    DURATIONS.write_text(json.dumps(durations, indent=1) + "\n")


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("tests", nargs="*", help="files or folders; default: all")
    parser.add_argument("--commit", help="default: that of the interrupted run, or else HEAD")
    parser.add_argument("--jobs", type=int, default=1)
    parser.add_argument("--only", default="", help="names of shards, separated by spaces")
    parser.add_argument("--refresh-durations", action="store_true")
    options = parser.parse_args()
    if options.refresh_durations:
        return refresh_durations()

    sys.stdout.reconfigure(line_buffering=True)
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    RUNS.mkdir(parents=True, exist_ok=True)
    with (RUNS / "lock").open("w") as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            return f"Another run is using {TREE}. Wait for it, or interrupt it."
        try:
            return run_tier(options)
        except KeyboardInterrupt:
            return "Interrupted. Run the same command again to continue."


if __name__ == "__main__":
    sys.exit(main())
