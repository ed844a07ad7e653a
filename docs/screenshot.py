"""Rebuild the README's picture: `python docs/screenshot.py`. Needs Chromium."""

import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

from playwright.sync_api import sync_playwright

import clwl_spark as cw

DOCS = Path(__file__).resolve().parent
CLWL = (sys.executable, "-m", "clwl_spark")


def save_explorer(folder: str) -> None:
    """Route the tests' week until its second broken day, and save the first page as a PNG."""
    week = DOCS.parent / "tests/support/week.py"
    subprocess.run([sys.executable, week, folder, "16", "1500"], check=True)  # noqa: S603
    with cw.lake(f"{folder}/lake", create=True) as lake:
        for day in ("monday", "tuesday", "wednesday"):
            lake.ingest(f"{folder}/{day}/dumps", day, valid_from="captured")
            lake.load(f"{folder}/{day}/exports")
        lake.route(hops=10)
    words = [*CLWL, "serve", "--lake", "lake", "--port", "0", "--no-browser", "--timeout", "300"]
    with (
        subprocess.Popen(words, stdout=subprocess.PIPE, text=True, cwd=folder) as server,  # noqa: S603
        sync_playwright() as playwright,
    ):
        try:
            url = server.stdout.readline().split()[-1]
            browser = playwright.chromium.launch(executable_path=shutil.which("chromium"))
            page = browser.new_page(
                viewport={"width": 1366, "height": 900}, device_scale_factor=1.5
            )
            page.clock.set_fixed_time("2026-03-04T22:05:00Z")
            page.goto(url, wait_until="networkidle", timeout=300_000)
            page.screenshot(path=DOCS / "images/explorer.png")
        finally:
            server.terminate()


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as scratch:
        save_explorer(scratch)
