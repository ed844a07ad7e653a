import shutil

import pytest
from support.lakes import served_lakes


@pytest.fixture(scope="session")
def lake(spark, tmp_path_factory):  # noqa: ARG001  (the commands use the active session)
    root = tmp_path_factory.mktemp("explorer") / "lake"
    served_lakes.ingest(root)
    served_lakes.route(root)
    return root


@pytest.fixture(scope="session")
def client(spark, lake):
    with served_lakes.serving(spark, lake) as client:
        yield client


@pytest.fixture(scope="session")
def incident(spark, tmp_path_factory):  # noqa: ARG001
    root = tmp_path_factory.mktemp("incident") / "lake"
    served_lakes.ingest_incident(root)
    return root


@pytest.fixture(scope="session")
def estate(spark, incident):
    with served_lakes.serving(spark, incident) as client:
        yield client


@pytest.fixture(scope="module")
def browser():
    names = ("chromium", "chromium-browser", "google-chrome")
    if not (chromium := next(filter(None, map(shutil.which, names)), None)):
        pytest.skip("no Chromium on PATH")
    from playwright.sync_api import expect, sync_playwright  # noqa: PLC0415  (slow to import)

    expect.set_options(timeout=1000 * served_lakes.TIMEOUT_SECONDS)
    with sync_playwright() as playwright:
        yield playwright.chromium.launch(executable_path=chromium)


@pytest.fixture
def page(browser):
    """A page that fails the test on a script error, an alert or a request to another host."""
    problems = []
    with browser.new_context(
        viewport={"width": 1366, "height": 768},
        extra_http_headers={"Authorization": f"Bearer {served_lakes.TOKEN}"},
    ) as context:
        page = context.new_page()
        page.set_default_timeout(1000 * served_lakes.TIMEOUT_SECONDS)
        page.on("pageerror", problems.append)
        page.on("dialog", lambda x: (problems.append(x.message), x.dismiss()))
        page.on("console", lambda x: "Content Security" in x.text and problems.append(x.text))
        page.on("request", lambda x: "//127.0.0.1:" in x.url or problems.append(x.url))
        yield page
    assert problems == []
