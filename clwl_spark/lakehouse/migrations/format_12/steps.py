"""The steps of the migration to format 12, in order."""

from typing import Final

from clwl_spark.lakehouse.maintenance.creation import upgrade_tables
from clwl_spark.lakehouse.migrations.format_11.ledger import stop_earlier_expiry
from clwl_spark.lakehouse.migrations.format_12 import (
    intent,
    old_counts,
    old_findings,
    published,
    sources,
)
from clwl_spark.lakehouse.migrations.hop_table import steps as hops
from clwl_spark.lakehouse.migrations.upgrade import Upgrade


def add_columns(upgrade: Upgrade) -> None:
    """Give the existing tables the current columns and CHECK constraints."""
    gaps = upgrade_tables(upgrade.lake, dry_run=False)
    upgrade.tables += [gap for gap in gaps if gap.columns or gap.checks]


STEPS: Final = (
    published.create_tables,
    hops.prepare,
    add_columns,
    hops.convert_outcomes,
    hops.replace_table,
    stop_earlier_expiry,
    sources.unstate_default_pauses,
    sources.remove_scrapes_without_channel,
    sources.count_senders,
    intent.carry_over,
    old_findings.recover_gate_findings,
    old_counts.retire_tables,
    published.publish_old_days,
    published.replace_views,
)
