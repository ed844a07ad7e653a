"""Store the assertions that format 11 kept only in the results of its last gates."""

from typing import Final

from clwl_spark.lakehouse.intent import IntentRows, stored_intents, write_intent
from clwl_spark.lakehouse.migrations.upgrade import Upgrade
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.views.stored import create_ledger_views
from clwl_spark.mq.text.plurals import counted
from clwl_spark.rows import Row
from clwl_spark.tables import GATE_RESULTS, JOB_JOURNAL
from clwl_spark.tables import columns as c
from clwl_spark.tables.gates import ASSERTION_SUITE, JUDGED_AT
from clwl_spark.tables.loading import LOAD_ID

_NAME: Final = "carried-over"


def carry_over(upgrade: Upgrade) -> None:
    """Store the assertions of the last job that had any.

    Their file is not known, so they have none. `state_intents` replaces them when it comes again.
    """
    lake = upgrade.lake
    create_ledger_views(lake)
    results = _last_results(lake)
    if not results or stored_intents(lake):
        return
    by_fact = {row["title"]: row for row in results}
    assertions = [
        {"name": row["gate"], "fact": fact, "severity": "error", "why": row["why"], "file": ""}
        | {"line": number, "since": None, "until": None}
        for number, (fact, row) in enumerate(by_fact.items(), 1)
    ]
    write_intent(lake, IntentRows(_NAME, assertions, feed=_feed_of(lake, results[-1])))
    upgrade.note(
        f"Kept {counted(len(assertions), 'assertion')} of the last job as the intent {_NAME}. "
        "Every job checks them, until one states their file again. To withdraw them, give a job "
        f"a file with `name: {_NAME}` and `assertions: []`."
    )


def _last_results(lake: Lake) -> list[Row]:
    """Return the assertions of the last job, and of the newest validation since that had any."""
    names = ("scope", "gate", "title", "why", "engine", JUDGED_AT)
    rows = lake.in_memory(GATE_RESULTS.name, "suite", [ASSERTION_SUITE], names=names).to_pylist()
    # A user's own suite can have the same name, but its gates run on an SQL engine or on pandas.
    rows = [row for row in rows if row["engine"] == ASSERTION_SUITE]
    if not rows:
        return []
    rows.sort(key=lambda row: row[JUDGED_AT])

    jobs = lake.in_memory(GATE_RESULTS.name, "scope", ["outcomes"], names=[JUDGED_AT])
    latest = sorted(set(jobs[JUDGED_AT].to_pylist()))[-2:]
    # A job without the file withdrew its assertions.
    if latest and rows[-1][JUDGED_AT] < latest[-1]:
        return []
    # It checked those about the topology before its outcomes, and after the previous job's.
    if len(latest) > 1:
        rows = [row for row in rows if row[JUDGED_AT] > latest[0]]
    newest = {row["scope"]: row[JUDGED_AT] for row in rows}
    return [row for row in rows if row[JUDGED_AT] == newest[row["scope"]]]


def _feed_of(lake: Lake, result: Row) -> str:
    """Return the feed of the job that stored a gate's result; blank if it had none."""
    entries = lake.in_memory(JOB_JOURNAL.name, c.KIND, ["REPORTED"]).sort_by("entry_id").to_pylist()
    # A rerun adds no entry, and is then a repetition of the last one.
    later = [entry for entry in entries if entry["recorded_at"] >= result[JUDGED_AT]]
    own = later[:1] or entries[-1:]
    return str(own[0][LOAD_ID] or "").partition("@")[0] if own else ""
