"""Text and tables fit a terminal, and keep their names, commands and indents."""

import io
import sys

import pytest
from hypothesis import given
from hypothesis import strategies as st
from rich.padding import Padding
from rich.text import Text
from support.output.screens import check_fits, lines_of

from clwl_spark.cli.screen.terminal import Listing, stderr_line, wrap_text
from clwl_spark.mq.commands import script

NAMES = st.integers(1, 48).map(lambda size: "Q1.B_C/9%".ljust(size, "7")[:size])
TEXTS = st.lists(NAMES | st.sampled_from(["on", "the", "waits,"]), max_size=8).map(" ".join)


@given(TEXTS, st.sampled_from(["", "  ", "  - ", "12. ", "   Fix:   "]), st.integers(20, 120))
def test_a_line_keeps_its_words_and_its_indent(text, start, width):
    first, *others = lines_of(start + text, width=width)
    assert " ".join([first, *others]).split() == (start + text).split()
    assert all(len(x) - len(x.lstrip()) == len(start) for x in others)


@given(st.integers(1, 6).flatmap(lambda n: st.lists(st.tuples(*[TEXTS] * n), max_size=3)))
def test_a_table_fits_without_breaking_a_name(rows):
    headings = [f"the column {x}" for x in "abcdef"][: len(rows[0]) if rows else 1]
    check_fits([Padding(Listing(headings, rows, headings[1:2], "Title"), (1, 0, 0, 2))])


def test_a_table_gives_way_step_by_step():
    table = Listing(
        ("queue", "n", "unused", "why"), [("Q" * 20, "1,000", "", "word " * 5 + "end")], "n"
    )
    assert lines_of(table, width=60)[1].split() == ["Q" * 20, "1,000", *["word"] * 5, "end"]
    assert lines_of(table, width=40)[1:] == [f"{'Q' * 20}  1,000", f"  why: {'word ' * 5}end"]
    assert lines_of(table, width=26)[:2] == ["queue:", "Q" * 20]


@pytest.mark.parametrize(
    "command",
    [
        "ALTER CHANNEL(TO.QM1) CHLTYPE(CLUSRCVR) CONNAME('a b(1414)') DESCR('it''s (so') on QM1",
        "DISPLAY QSTATUS(*) WHERE(CURDEPTH GT 0) ALL",
        "`clwl route --hops 10`",
        "TOPICSTR('two words')",
    ],
)
def test_a_command_in_a_sentence_stays_on_one_line(command):
    assert lines_of(f"  To repair it, run {command} and then wait.", width=20)[1] == f"  {command}"


def test_a_script_is_left_as_it_is():
    text = script(["DEFINE QLOCAL(A) REPLACE " + " ".join(f"ATTR{x}(VALUE)" for x in range(12))])
    assert lines_of(text, width=20) == text.splitlines()


def test_styles_survive_wrapping():
    _, second = wrap_text(Text.assemble("  plain ", ("red", "red")), 8)
    assert [second.plain[x.start : x.end] for x in second.spans] == ["red"]


def test_a_diagnostic_is_one_line_except_on_a_terminal(monkeypatch):
    line = "warning: " + "word " * 20 + "end"
    monkeypatch.setenv("COLUMNS", "40")
    monkeypatch.setattr(sys, "stderr", io.StringIO())
    assert stderr_line(line) == f"{line}\n"
    sys.stderr.isatty = lambda: True
    assert max(map(len, stderr_line(line).splitlines())) <= 40
