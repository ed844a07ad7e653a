"""Aliases and nesting are limited as if the document were written out."""

import pytest

from clwl_spark.text.limits import NESTING
from clwl_spark.text.parsers import YamlError, load_yaml


def aliases(levels, width):
    lines = (f"k{n}: &k{n} [{', '.join([f'*k{n - 1}'] * width)}]" for n in range(1, levels))
    return "\n".join(["k0: &k0 x", *lines])


def test_ordinary_aliases_and_merges_work():
    assert load_yaml("a: &a {x: 1}\nb: {<<: *a, y: off}")[1]["b"] == {"x": 1, "y": False}
    assert load_yaml("[off, 2085]", as_text=True)[1] == ["off", "2085"]
    assert len(load_yaml(aliases(NESTING, 1))[1]) == NESTING


@pytest.mark.parametrize(
    ("text", "problem"),
    [
        (aliases(20, 8), "with aliases expanded"),
        (aliases(NESTING + 1, 1), "nested deeper"),
        ("[" * 50_000, "nested deeper"),
        ("&a [*a]", "refers to itself"),
        ("a:\n\t- b", "spaces"),
        ('"\\UFFFFFFFF"', "invalid YAML"),
        ("!!bool maybe", "invalid YAML"),
        ("!!timestamp x", "invalid YAML"),
    ],
    ids=range(8),
)
def test_an_invalid_or_excessive_document_is_rejected(text, problem):
    with pytest.raises(YamlError, match=problem):
        load_yaml(text)
