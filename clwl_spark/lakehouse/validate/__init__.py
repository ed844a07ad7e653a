"""Quality gates on snapshots and outcomes, with Great Expectations and SQL.

A gate is either an expectation of Great Expectations about one table, or an SQL rule that returns
the failing rows. The built-in suites are in `conf/gates`. Read the five groups of modules in this
order.

1. **Run a validation.** `validate` has the steps for a snapshot, for a lake's outcomes and for a
   batch. `results` has the report, and `report_store` records and reuses it. Other entry points:
   `lint`, and `topology` for work without a lake. `new_warnings` compares two jobs' reports.
2. **Load the gates.** `suites` defines and selects them, `suite_files` reads them, and `scopes`
   lists the tables that they can check.
3. **Prepare their tables.**
   - Of a snapshot: `views`.
   - Of a lake's outcomes: `reconcile` matches messages with outcomes, and `outcomes` summarizes
     them. Details: `new_rows`, `replanned`, `progress` and `traffic`.
   - Of a batch: `batch` routes it again, and `batch_differences` compares the rows. Details:
     `batch_counts` and `row_matching`.
   - Of MQ's statistics: `counts` compares them with the `routed_counts`.
4. **Evaluate them.** `evaluate` runs the rules on one of the `engines`, and `expectations` runs
   Great Expectations, with `message_shares` for `mostly`. `coverage` then finds the user's gates
   that checked nothing, helped by `conditions`, `sql` and `keywords`. `findings` turns failing rows
   into findings for a diagnosis or a review, which uses the faster `arrow_expectations`.
5. **Work with a Great Expectations project.** `gx_project` opens it with `gx_context`, which also
   publishes `gx_results`. `gx_suites` and `gx_store` read its suites. `library` imports Great
   Expectations, and is loaded only when an expectation has to run.
"""
