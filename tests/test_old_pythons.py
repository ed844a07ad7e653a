"""The source avoids what the oldest supported Pythons get wrong."""

import re
from pathlib import Path

import clwl_spark

POSSESSIVE_GROUP = re.compile(r"(?<!\\)\)(?:[*+?]|\{[\d,]+\})\+")


def test_no_pattern_has_a_possessive_quantifier_on_a_group():
    """Python before 3.11.5, as in Debian 12, mismatches `(?:a|b)*+`. Write `(?>(?:a|b)*)`."""
    sources = sorted(Path(clwl_spark.__file__).parent.rglob("*.py"))
    assert sources
    assert [file for file in sources if POSSESSIVE_GROUP.search(file.read_text("utf-8"))] == []
