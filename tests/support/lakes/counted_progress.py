"""The progress of a lake's messages, from its counts and from its detail."""

from collections import Counter

from support.lakes.lake_rows import stored_rows


def progress_of(lake):
    """Count a lake's messages by progress, and check that the counts agree with the detail."""
    detail = Counter()
    for row in lake.view("final_dispositions").collect():
        detail[row.progress, row.final_qmgr] += row.copies
    counted = Counter()
    totals = Counter()
    for row in lake.view("traffic").collect():
        counted[row.progress, row.final_qmgr] += row.messages
        totals[row.progress] += row.messages
    assert counted == detail
    return totals


def stored_progress(folder):
    """Do the same count on the files of the published table."""
    totals = Counter()
    for row in stored_rows(folder, "traffic").to_pylist():
        totals[row["progress"]] += row["messages"]
    return totals
