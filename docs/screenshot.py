"""Rebuild the pictures of the README and the tutorial: `python docs/screenshot.py`.

It needs Chromium.
"""

import shutil
import tempfile
from contextlib import chdir
from pathlib import Path

from playwright.sync_api import sync_playwright

import clwl_spark as cw

IMAGES = Path(__file__).resolve().parent / "images"


def save_pictures() -> None:
    """Route the tutorial's days in the current folder, and save the explorer and the report."""
    with cw.lake("parcels", create=True) as lake:
        lake.demo(tutorial=".")
        lake.report("report")
        pages = {
            "explorer.png": (lake.serve(port=0).url, 900),
            "tutorial-report.png": (Path("report/report.html").resolve().as_uri(), 1050),
        }
        with sync_playwright() as playwright:
            browser = playwright.chromium.launch(executable_path=shutil.which("chromium"))
            for name, (url, height) in pages.items():
                page = browser.new_page(
                    viewport={"width": 1500, "height": height}, device_scale_factor=1.5
                )
                page.clock.set_fixed_time("2026-09-23T19:05:00Z")
                page.goto(url, wait_until="networkidle", timeout=300_000)
                page.locator(".card.outage").wait_for(timeout=300_000)
                page.screenshot(path=IMAGES / name)


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as scratch, chdir(scratch):
        save_pictures()
