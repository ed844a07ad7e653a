"""The steps of the migration to format 11, in order."""

from typing import Final

from clwl_spark.lakehouse.derived import refresh_endings
from clwl_spark.lakehouse.migrations.format_11 import (
    acceptances,
    checkpoint_state,
    coverage,
    faults,
    feeds,
    hop_progress,
    hop_rows,
    hop_states,
    ledger,
    messages,
    old_tables,
    rejects,
    runs,
    snapshots,
    table_parts,
    timelines,
    validations,
)
from clwl_spark.lakehouse.migrations.hop_table import steps as hops
from clwl_spark.lakehouse.migrations.upgrade import Upgrade


def refresh_derived(upgrade: Upgrade) -> None:
    """Bring the counts and the waits up to date."""
    refresh_endings(upgrade.context.lake, upgrade.context.settings.exit)


STEPS: Final = (
    ledger.copy_rows,
    hops.prepare,
    old_tables.add_columns,
    table_parts.add_parts,
    # Routing must be able to continue, so that a killed batch can be finished before rows change.
    checkpoint_state.copy_into_tables,
    runs.record_first_batch,
    runs.rename_imports,
    runs.record_old_defaults,
    runs.add_memory_versions,
    runs.add_put_times,
    validations.add_checked_versions,
    runs.finish_killed_batch,
    # What earlier formats did not store.
    hop_states.merge_states,
    hop_progress.record_gaps,
    hop_rows.complete_hops,
    hop_rows.complete_held_messages,
    runs.add_hop_limits,
    hops.convert_outcomes,  # The later steps use today's code, which reads the view.
    timelines.add_zones,
    acceptances.name_causes,
    feeds.accept_gaps,
    rejects.remove_texts,
    rejects.let_logs_expire,
    # The faults of earlier releases, which must not reach new results.
    snapshots.store_faulty_ones_again,
    timelines.outdate_unchecked_changes,
    timelines.outdate_ignored_events,
    messages.outdate_misread_ones,
    faults.record_lost_hosts,
    faults.record_forwarded_puts,
    ledger.drop_copied_tables,
    ledger.mark_as_needed,
    refresh_derived,
    coverage.store_periods,
    old_tables.drop_views,
    old_tables.record_replaced_tables,
)
