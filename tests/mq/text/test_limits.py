"""The manual states the limits that the code enforces."""

from pathlib import Path

import pytest

from clwl_spark.mq.text import limits

MANUAL = Path(__file__).parents[3] / "docs" / "reference" / "limits.md"


def test_the_manual_lists_every_limit():
    page = MANUAL.read_text("utf-8")
    values = {x: y for x, y in vars(limits).items() if x[0].isupper() and isinstance(y, int)}
    assert len(values) > 10
    for name, value in values.items():
        is_size = name.endswith(("BYTES", "MEMORY"))
        assert (limits.format_limit(value) if is_size else f"{value:,}") in page, name


def test_a_line_may_reach_the_limit_and_a_longer_one_is_named(monkeypatch):
    monkeypatch.setattr(limits, "LINE_BYTES", 4)
    limits.check_line_length(b"1234\n\n1234\r1234", "f")
    with pytest.raises(limits.LimitError, match=r"^f:3: "):
        limits.check_line_length(b"1234\n\n12345\n", "f")
