"""A queue manager's rows that are stamped moments apart are one poll or export."""

from datetime import UTC, datetime, timedelta

import pandas as pd
import pyarrow as pa
import pytest

import clwl_spark as cw
from clwl_spark.cli.commands.daily import DailyOptions
from clwl_spark.lakehouse.ingest.row_stamps import RowStamps
from clwl_spark.lakehouse.ingest.table_states import TableCapture, split_parts
from clwl_spark.lakehouse.job.topology import ingest_topology
from clwl_spark.snapshots.catalog import snapshot_catalog
from clwl_spark.tables import CHANNEL_STATUS
from clwl_spark.tables.timestamps import from_epoch_micros

START = datetime(2026, 9, 14, tzinfo=UTC)


def at(second):
    return START + timedelta(seconds=second)


def poll(second, channels):
    """Each letter is a channel, which has not connected if the letter is small."""
    rows = [
        {"qmgr": "APP", "channel": x.upper(), "chltype": "CLUSSDR", "remote_qmgr": x * x.isupper()}
        for x in channels
    ]
    parts = split_parts(pa.Table.from_pylist(rows)) if rows else {}
    return TableCapture(CHANNEL_STATUS.name, at(second), channels or "blank", channels, parts)


@pytest.mark.parametrize(
    ("stamps", "expected"),
    [
        ({0: "A", 3: "B", 3600: "A", 3603: "B"}, {3: "AB", 3603: "AB"}),
        ({0: "A", 3: "B", 10: "B", 13: "A"}, {3: "AB", 13: "BA"}),
        ({3: "B", 60: "A", 63: "B"}, {3: "B", 63: "AB"}),
        ({0: "A", 30: "B", 60: "A", 90: "B"}, {30: "AB", 90: "AB"}),
        ({0: "AB", 5: "AB", 10: "A"}, None),
        ({0: "a", 5: "A"}, None),
        ({0: "A", 601: "B"}, None),
        ({0: "A", 3: "", 6: "B"}, None),
        ({0: "A", 299: "B", 600: "B", 899: "C"}, None),
    ],
)
def test_close_rows_are_one_poll_until_a_channel_repeats(stamps, expected):
    given = {at(second): poll(second, channels) for second, channels in stamps.items()}
    stated = {time: {"APP": ()} for time in given}
    joiner = RowStamps(CHANNEL_STATUS, stated, lambda capture, qmgr: capture.parts[qmgr].rows)
    channels = {
        (time - START).seconds: "".join(
            name for part in capture.parts.values() for name in part.rows["channel"].to_pylist()
        )
        for time, capture in joiner.join(given, {}).items()
    }
    assert channels == (expected or {second: names.upper() for second, names in stamps.items()})


@pytest.mark.core
def test_later_jobs_keep_the_rows_of_one_poll_and_one_export_together(spark, tmp_path):
    definitions = {
        "queue_managers": pd.DataFrame({"qmgr": ["APP", "H1"], "at": at(0)}),
        "cluster_channels": pd.DataFrame(
            {"qmgr": ["APP", "H1"], "channel": ["TO.APP", "TO.H1"], "cluster": "PAY", "at": at(0)}
        ),
        "queues": pd.DataFrame(
            {"qmgr": "H1", "queue": ["IN", "OUT"], "qtype": "QLOCAL", "at": [at(0), at(1)]}
        ).assign(cluster="PAY"),
    }
    # The sender H1 has its whole poll at the time of APP's first row.
    status = pd.DataFrame(
        [
            ("APP", "TO.H1", at(60)),
            ("H1", "TO.APP", at(60)),
            ("APP", "TO.H2", at(63)),
            ("APP", "TO.H1", at(3600)),
            ("APP", "TO.H2", at(3603)),
        ],
        columns=["qmgr", "channel", "at"],
    ).assign(chltype="CLUSSDR", status="RETRYING", remote_qmgr=lambda rows: rows.channel.str[3:])

    def step(context, options):
        settings = options.job_settings(context)
        return ingest_topology(context, settings.captures, settings.tables).summary

    def ingest(polls):
        """Return the name of each start's snapshot, and its numbers of queues and statuses."""
        inputs = definitions | {"channel_status": polls}
        lake._run(step, DailyOptions(topology_table=inputs, as_of="at"))
        return {
            (from_epoch_micros(ref.valid_from) - START).seconds: (
                ref.snapshot_id,
                *(
                    lake.tables.in_memory(table, "snapshot_id", [ref.snapshot_id]).num_rows
                    for table in ("queues", "channel_status")
                ),
            )
            for ref in snapshot_catalog(lake.tables).refs
        }

    with cw.lake(tmp_path / "lake", spark=spark, create=True) as lake:
        # The first job runs in the middle of a poll.
        ingest(status[:4])
        snapshots = ingest(status[4:])
        counts = {second: snapshot[1:] for second, snapshot in snapshots.items()}
        assert counts == {1: (2, 0), 60: (2, 1), 63: (2, 3), 3600: (2, 2), 3603: (2, 3)}
        # A rerun, the whole history, and a history that has lost the first rows of a poll.
        for polls in (status[4:], status, status[2:]):
            assert ingest(polls) == snapshots
