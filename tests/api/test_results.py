"""The general result, and the checks of arguments. These need no lake."""

import copy
import pickle
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pandas as pd
import pytest

from clwl_spark import api
from clwl_spark.api import CheckResult, Result
from clwl_spark.api.arguments import as_paths, as_text
from clwl_spark.errors import GateError, UsageError
from clwl_spark.settings import parse_duration


@dataclass
class Value:
    document: object

    def to_json(self):
        return self.document


DOCUMENT = {
    "name": "<b>[red]x",
    "at": datetime(2026, 1, 1, tzinfo=UTC),
    "counts": {"queues": {"added": 1}, "topics": {"added": 2}},
    "inner": {"items": tuple({"n": n} if n else {"other": "x"} for n in range(20))},
    "rejects": [],
}


def test_the_lists_of_a_document_are_data_frames():
    result = Result(Value(DOCUMENT))
    assert list(result.frames) == ["counts", "inner.items", "rejects"]
    assert result.frame("counts").to_numpy().tolist() == [["queues", 1], ["topics", 2]]
    assert result.frame("inner.items")["n"].sum() == sum(range(20))
    assert result.frame("rejects").empty
    assert Result(Value([{"a": 1}])).frame()["a"].tolist() == [1]
    for name in (None, "count"):
        with pytest.raises(UsageError, match=r"counts, inner\.items, rejects"):
            result.frame(name)


def test_keys_are_attributes_and_a_result_can_be_copied():
    result = Result(Value(DOCUMENT))
    assert result.counts["topics"] == {"added": 2}
    assert result.document is DOCUMENT
    assert "rejects" in dir(result)
    with pytest.raises(AttributeError, match="did you mean 'rejects'"):
        _ = result.reject
    result.to_json()["rejects"].append(1)
    assert result.rejects == []
    assert pickle.loads(pickle.dumps(result)) == copy.deepcopy(result) == result  # noqa: S301


def test_names_stay_text_and_long_tables_are_cut():
    result = Result(Value(DOCUMENT))
    assert "name: <b>[red]x" in repr(result)
    assert "15 of 20" in repr(result)
    assert "&lt;b&gt;[red]x" in result._repr_html_()


def test_a_failed_check_is_false_and_raises_its_text():
    passed, failed = (CheckResult(Value({"why": "too few"}), failed=x) for x in (False, True))
    assert passed
    assert passed.raise_if_failed() is passed
    assert not failed
    with pytest.raises(GateError, match="too few"):
        failed.raise_if_failed()


def test_unknown_options_and_wrong_types_are_usage_errors():
    with pytest.raises(UsageError, match="unknown option 'gets': did you mean 'get'"):
        api.share_queue(gets={"A": 1})
    with pytest.raises(UsageError, match="invalid runs: expected an integer"):
        api.share_queue(get={"A": 1}, put={"A": 1}, runs="3")
    with pytest.raises(UsageError, match="invalid full: expected an integer"):
        api.refresh_cost(5, full=1.5)
    assert api.refresh_cost(5, full=None).full == 2


def test_paths_are_one_or_many():
    assert as_paths("a") == as_paths(Path("a")) == as_paths(iter(["a"])) == [Path("a")]
    for wrong in (pd.DataFrame({"a": [1]}), {"queues": None}):
        with pytest.raises(UsageError, match="ingest_frames or load_frame"):
            as_paths(wrong)


@pytest.mark.parametrize("seconds", [0, 0.25, 90, 400 * 86_400 + 1.5])
def test_a_timedelta_keeps_its_length_as_text(seconds):
    assert parse_duration(as_text(timedelta(seconds=seconds))) == timedelta(seconds=seconds)
