"""Tools that inspect the API can resolve its annotations."""

import inspect
import typing

import pandas as pd
import pytest

import clwl_spark as cw

pytestmark = pytest.mark.full


def test_the_annotations_of_results_resolve():
    assert typing.get_type_hints(cw.Result.frame)["return"] is pd.DataFrame
    assert "skipped_snapshots" in typing.get_type_hints(cw.Result)
    for _, member in inspect.getmembers(cw.Result, lambda x: isinstance(x, property)):
        assert "return" in typing.get_type_hints(member.fget)
