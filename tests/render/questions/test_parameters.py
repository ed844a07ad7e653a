"""Parameters leave some lines of an answer as they are, in the session and in DuckDB alike."""

from datetime import timedelta, timezone

import pytest
from render.questions.asking import all_rows, comparable, rows_of
from small_worlds import NOON

from clwl_spark.cli import main
from clwl_spark.render.questions.sql import Question, find_question, with_parameters

ONE, THREE = (NOON + timedelta(hours=x) for x in (1, 3))
EAST = timezone(timedelta(hours=5))


@pytest.mark.parametrize(
    ("given", "keeps"),
    [
        (("ORDERS", None, None), lambda x: x["object_name"] == "ORDERS"),
        ((None, ONE.astimezone(EAST), None), lambda x: x["hour"] >= ONE),
        (("PRIOR", ONE, THREE), lambda x: x["object_name"] == "PRIOR" and ONE <= x["hour"] < THREE),
    ],
)
def test_shares_of_one_object_and_some_hours(named, answered, duckdb_lake, given, keeps):
    question = with_parameters(find_question("shares-per-hour"), *given)
    wanted = comparable([*filter(keeps, answered[question.name])])
    assert 0 < len(wanted) < len(answered[question.name])
    assert comparable(all_rows(named, question)) == wanted
    assert comparable(rows_of(duckdb_lake, question.sql)) == wanted


def test_days_count_by_their_beginning(named, answered):
    question = find_question("changes-per-day")
    assert all_rows(named, with_parameters(question, None, None, NOON)) == answered[question.name]
    assert all_rows(named, with_parameters(question, None, NOON, None)) == []


@pytest.mark.parametrize(("name", "rows"), [("a ü", 1), ("' OR ''='", 0), ("\\' OR TRUE --", 0)])
def test_a_name_is_never_sql(named, duckdb_lake, name, rows):
    sql = "SELECT name FROM (SELECT 'a ü' AS name) AS one WHERE TRUE /* object: name */"
    question = with_parameters(Question("q", "", "", sql), name, None, None)
    assert len(all_rows(named, question)) == len(rows_of(duckdb_lake, question.sql)) == rows


@pytest.mark.parametrize(
    ("words", "said"),
    [
        ("failures --object Q", "use a query that does: message-hops, puts"),
        ("--since 2026-01-01T00:00Z", "apply only to a named query"),
        ("changes-per-day --since yesterday", "--since 'yesterday' is not a valid timestamp"),
        ("changes-per-day --since 2026-01-02T00:00Z --until 2026-01-01T00:00Z", "not later"),
    ],
)
def test_what_does_not_fit_is_refused(words, said, capsys):
    assert main(["ask", *words.split()]) == 2
    assert said in capsys.readouterr().err
