"""JSON and YAML parse as usual up to the limits on nesting and aliases, and fail beyond them."""

import json

import pytest

from clwl_spark.mq.text.limits import NESTING
from clwl_spark.mq.text.parsers import YamlError, is_too_deep, load_json, load_yaml


def nested(depth):
    return '{"a\\"]}":' * depth + '"[[[\\\\"' + "}" * depth


def test_brackets_and_quotes_in_strings_are_not_nesting():
    assert load_json(nested(NESTING)) == json.loads(nested(NESTING))
    assert not is_too_deep(f"{nested(NESTING)}\n".encode() * 100)


@pytest.mark.parametrize(
    "text",
    [nested(NESTING + 1), nested(100_000), "[" * 100_000, "[\n" * 60 + "]\n" * 60],
    ids=["one more", "far more", "never closed", "over many lines"],
)
def test_deeper_nesting_is_rejected(text):
    assert is_too_deep(text.encode())
    with pytest.raises(json.JSONDecodeError, match="nested deeper"):
        load_json(text)


def test_an_endless_number_is_invalid_json():
    with pytest.raises(json.JSONDecodeError):
        load_json("1" * 5_000)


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
