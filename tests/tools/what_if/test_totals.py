"""The figures that `what-if` prints add up."""

import re
from decimal import Decimal

import pytest
from hypothesis import given
from hypothesis import strategies as st
from support.output.screens import lines_of

from clwl_spark.tools.what_if.screen import _comparison_table, _TableLine

FIGURES = re.compile(r"(.*?) +([\d,.]+) +([\d,.]+) +([-+]?[\d,.]+)")
COUNTS = st.integers(0, 20_000).map(lambda x: x / 7)


def totals_of(lines):
    """Check each row's change and each table's total, and return the totals."""
    totals, rows = [], []
    for line in lines:
        if not (found := FIGURES.fullmatch(line)):
            rows = []
            continue
        before, after, change = (Decimal(x.replace(",", "")) for x in found.groups()[1:])
        assert after - before == change, line
        if found[1] == "total":
            assert (before, after) == tuple(map(sum, zip(*rows, strict=True))), lines
            totals.append((before, after))
        rows.append((before, after))
    return totals


@given(st.lists(st.tuples(COUNTS, COUNTS | st.none()), min_size=1, max_size=8))
def test_rounding_keeps_the_totals_and_invents_no_change(counts):
    rows = [_TableLine(("row",), x, x if y is None else y) for x, y in counts]
    lines = lines_of(_comparison_table(("to",), rows, has_total=True))
    [(before, _)] = totals_of(lines)
    assert float(before) == pytest.approx(sum(x.before for x in rows), abs=0.5)
    for row, line in zip(rows, lines[1:], strict=False):
        assert row.before != row.after or Decimal(line.split()[-1]) == 0
