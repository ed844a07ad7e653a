"""JSON parses as usual up to the nesting limit, and fails with a ValueError beyond it."""

import json

import pytest

from clwl_spark.text.limits import NESTING
from clwl_spark.text.parsers import is_too_deep, load_json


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
