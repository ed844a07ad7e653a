"""Commands can be pasted as they are printed, and masking leaves error messages readable."""

import io

import pytest
from rich.console import Group
from rich.text import Text

from clwl_spark.cli.screen.streams import Screen
from clwl_spark.spark.filesystem.locations import without_secrets

COMMAND = "clwl repository --lake 'my lake' --qmgr QM1 --object A.VERY.LONG.QUEUE.NAME"
LINES = f"{'word ' * 20}\nsee: {COMMAND}"


@pytest.mark.parametrize("part", [LINES, Text(LINES), Group(Text("a"), Text(LINES))])
def test_prose_is_wrapped_and_a_command_is_not(monkeypatch, part):
    monkeypatch.setenv("COLUMNS", "40")
    out = io.StringIO()
    Screen(out).show(part)
    *prose, command = out.getvalue().splitlines()
    assert command == COMMAND
    assert max(map(len, prose)) <= 40


@pytest.mark.parametrize(
    "text",
    [
        "a character that cannot start any token: put it in quotes",
        "queue APP.TOKEN: not found",
        "conf/secret: No such file or directory",
        "dumps/QM1.secret:12: invalid command",
        "the queue managers differ",
    ],
)
def test_an_error_message_is_not_masked(monkeypatch, text):
    monkeypatch.setenv("GIT_CREDENTIAL_HELPER", "directory")
    monkeypatch.setenv("DEMO_PASSWORD", "manager")
    assert without_secrets(text) == text


@pytest.mark.parametrize("text", ["password: hunter was wrong", "token:123456", "token: ab1 x"])
def test_a_secret_after_a_colon_is_masked(text):
    assert "***" in without_secrets(text)
