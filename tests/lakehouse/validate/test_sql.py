"""The tables and names that clwl finds in a gate's SQL and row condition."""

import pytest

from clwl_spark.lakehouse.validate import sql
from clwl_spark.lakehouse.validate.results import GateScope
from clwl_spark.lakehouse.validate.scopes import LAKE_VIEWS, SCOPE_OF_TABLE
from clwl_spark.lakehouse.validate.suites import load_gates
from clwl_spark.tables import TABLES


@pytest.mark.parametrize(
    ("query", "tables"),
    [
        ("SELECT 1 FROM (SELECT 1 FROM puts) p, `hops` /* FROM queues */", "puts hops"),
        ("WITH puts AS (SELECT * FROM puts) SELECT * FROM puts", "puts"),
        ("WITH hops AS (SELECT 1) SELECT extract(DAY FROM messages) FROM hops", ""),
        ("SELECT 1 FROM puts LEFT ANTI JOIN hops USING (qmgr) JOIN ours.queues", "puts hops"),
        ("SELECT 1 FROM puts WHERE EXISTS (SELECT 1 FROM hops)", "puts hops"),
        ("TABLE outages", "outages"),
        ("SELECT ) FROM puts", "puts"),
        ("SELECT 'open", ""),
        ("-- to do", ""),
    ],
)
def test_tables(query, tables):
    assert sql.table_names(query) == {*tables.split()}


IS_A = {"type": "comparison", "column": {"name": "qmgr"}, "operator": "==", "parameter": "A"}


@pytest.mark.parametrize(
    ("condition", "names", "required"),
    [
        ('col("qmgr") == "A"', "A", "A"),
        ("qmgr in ['A', 'B'] & share > .5", "AB", "AB"),
        ("qmgr == 'A' | qmgr == 'B'", "AB", ""),
        ("~(qmgr == 'A')", "A", ""),
        ({"type": "and", "conditions": [IS_A, IS_A | {"operator": ">"}]}, "A", "A"),
        ({"type": "or", "conditions": [IS_A, IS_A | {"parameter": "B"}]}, "AB", ""),
        (IS_A | {"operator": "NOT_IN", "parameter": ["A", "B"]}, "AB", ""),
    ],
)
def test_row_conditions(condition, names, required):
    tree = sql.parse_condition(condition, is_sql=False)
    assert [y for x in sql.comparisons_in(tree) for y in x.values] == [*names]
    assert sql.required_in(tree).get("qmgr", ()) == (*required,)


@pytest.mark.parametrize("scope", GateScope)
def test_built_in_rules_read_only_what_their_validation_prepares(scope):
    rules = load_gates(scope, has_batch=True).rules
    assert all(sql.parse(x.words.sql) for x in rules)
    read = {y for x in rules for y in sql.table_names(x.words.sql)}
    if scope == GateScope.TOPOLOGY:
        assert {SCOPE_OF_TABLE.get(x, scope) for x in read} == {scope}
    else:
        assert read.isdisjoint({*TABLES, *LAKE_VIEWS})
