"""Run quality gates on a snapshot's tables that are in memory, and store nothing."""

from clwl_spark.lakehouse.validate.evaluate import snapshot_gate_input
from clwl_spark.lakehouse.validate.validate import (
    run_expectations_and_rules,
    tables_for_expectations,
)


def run_gates_on_rows(rows, gates):
    tables = tables_for_expectations(lambda name: rows.spark[name], rows, gates)
    return run_expectations_and_rules(gates, tables, snapshot_gate_input(None, rows), native={})
