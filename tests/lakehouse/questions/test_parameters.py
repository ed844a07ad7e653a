"""The parameters of a question are validated, and are never read as SQL."""

import pytest
from lakehouse.questions.asking import all_rows, rows_of

from clwl_spark.cli import main
from clwl_spark.lakehouse.questions.sql import Question, with_parameters
from clwl_spark.time_options import ALL_TIME

pytestmark = pytest.mark.full


@pytest.mark.parametrize(("name", "rows"), [("a ü", 1), ("' OR ''='", 0), ("\\' OR TRUE --", 0)])
def test_a_name_is_never_sql(named, duckdb_lake, name, rows):
    sql = "SELECT name FROM (SELECT 'a ü' AS name) AS one WHERE TRUE /* object: name */"
    question = with_parameters(Question("q", "", "", sql), name, ALL_TIME)
    assert len(all_rows(named, question)) == len(rows_of(duckdb_lake, question.sql)) == rows


@pytest.mark.parametrize(
    ("words", "said"),
    [
        ("runs --object Q", "message-hops, puts"),
        ("--since 2026-01-01T00:00Z", "apply only to a named query"),
        ("changes-per-day --since yesterday", "--since 'yesterday' is not a valid"),
        ("changes-per-day --since 2026-01-02T00:00Z --until 2026-01-01T00:00Z", "not later"),
    ],
)
def test_what_does_not_fit_is_refused(words, said, capsys):
    assert main(["ask", *words.split()]) == 2
    assert said in capsys.readouterr().err
