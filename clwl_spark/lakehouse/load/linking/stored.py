"""Read the stored puts that new records can link to, and correct them afterwards.

If no origin is known, a sighting is also stored as a message, called a "stand-in".
"""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final, NamedTuple

import pyarrow as pa
import pyarrow.compute as pc
from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from clwl_spark.lakehouse.backlogs.corrections.model import MAX_SKEW, MAX_TRANSIT
from clwl_spark.lakehouse.backlogs.corrections.records import dead_letter_queues
from clwl_spark.lakehouse.load.compare.overlap import IDENTITY, has_message_id
from clwl_spark.lakehouse.load.linking.matching import EVIDENCE, LINK
from clwl_spark.lakehouse.load.loaded.numbering import (
    LastPut,
    assign_put_seq,
    mark_late,
    read_last_puts,
)
from clwl_spark.lakehouse.load.spool import Mask, in_schema, rows_where, spool_tables, with_columns
from clwl_spark.lakehouse.load.stored_rows import check_deletable, same_names, without_loads
from clwl_spark.lakehouse.runs.staleness import changing_messages
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.spark.frames import frame_from_arrow
from clwl_spark.spark.materialize import collect_in_parts
from clwl_spark.tables import MESSAGES, OBSERVED_ROUTES, SIGHTINGS, Table
from clwl_spark.tables import columns as c
from clwl_spark.tables.loading import LOAD_ID, ORIGIN_QMGR, POSITION
from clwl_spark.tables.timestamps import FIRST, to_epoch_micros

_INTERNAL: Final = r"^SYSTEM\.(INTER\.QMGR\.|CHANNEL\.SYNCQ$|CLUSTER\.COMMAND\.QUEUE$)"
"""MQ's own traffic, and forwarded publications, whose copies have new message IDs."""
_KEY: Final = (*IDENTITY, c.PUT_SEQ)
_SUPERSEDED: Final = "superseded"
"""The load_id of a message that is about to be deleted."""
_COPY: Final = "copy"


def stands_for_message(sightings: pa.Table, dead_letters: Sequence[str]) -> Mask:
    """Return a mask of the sightings that must also be stored as messages.

    Those are the sightings without a known origin, except MQ's internal traffic and dead letters. A
    dead letter does not show its message's target, and routing would count it as delivered.
    `dead_letters` has an entry "QMGR QUEUE" for each dead-letter queue.
    """
    names = sightings[c.OBJECT_NAME]
    places = pc.binary_join_element_wise(sightings[c.QMGR], names, " ")
    is_dead = pc.is_in(places, pa.array(dead_letters, pa.string()))
    is_internal = pc.match_substring_regex(names, _INTERNAL)
    is_unlinked = sightings[ORIGIN_QMGR].is_null()
    mask: Mask = pc.and_not(is_unlinked, pc.or_(is_dead, is_internal)).to_numpy()
    return mask


class StoredPuts(NamedTuple):
    """The lake's puts with some message IDs.

    Attributes:
        origins: the rows of `messages` that applications put.
        stand_ins: its rows that come from sightings.
    """

    sightings: pa.Table
    origins: pa.Table
    stand_ins: pa.Table


def rows_since(lake: Lake, table: Table, since: int) -> DataFrame:
    """Return a table's rows from a put time on that have a message ID."""
    since = max(since, FIRST)
    if lake.exists(table.name):
        rows = lake.read_from(table.name, {c.PUT_TIME: since})
    else:
        rows = lake.read_or_empty(table.name)
    is_recent = F.col(c.PUT_TIME) >= F.timestamp_micros(F.lit(since))
    return rows.where(is_recent & has_message_id())


def read_stored(
    lake: Lake, ids: DataFrame | None, since: int, without: Sequence[str]
) -> StoredPuts:
    """Read the stored puts that are needed to link the sightings from the midnight `since`.

    Only puts with one of the message `ids` are read; None means no puts. The loads in `without` are
    left out.
    """

    def read(table: Table, names: Sequence[str]) -> pa.Table:
        schema = table.arrow(names)
        if ids is None or not lake.exists(table.name):
            return schema.empty_table()
        # A sighting's previous put can be older by the longest transit time, and clocks can differ
        # too.
        rows = rows_since(lake, table, since - MAX_TRANSIT - 2 * MAX_SKEW)
        rows = without_loads(rows.dropna(subset=[c.QMGR, c.OBJECT_NAME]), without)
        rows = ids.distinct().join(rows, c.MESSAGE_ID).select(*names)
        return spool_tables(schema, collect_in_parts(rows, schema))

    messages = read(MESSAGES, [*EVIDENCE.names, c.PUT_SEQ, c.RECORDED_ROUTE])
    # Only a put by a receiving channel has an inbound channel.
    is_origin = messages[c.INBOUND_CHANNEL].is_null().to_numpy()
    return StoredPuts(
        sightings=read(SIGHTINGS, SIGHTINGS.names),
        origins=rows_where(messages, is_origin),
        stand_ins=rows_where(messages, ~is_origin),
    )


@dataclass(frozen=True, slots=True)
class Corrections:
    """The changes that new links make to stored rows.

    Attributes:
        sightings: those whose link changes.
        rerouted: the messages whose recorded route changes.
        removed: the messages that turn out to be later hops of others.
        added: the sightings that have lost their origin, and become messages.
    """

    sightings: pa.Table
    rerouted: pa.Table
    removed: pa.Table
    added: pa.Table

    @classmethod
    def of(
        cls, lake: Lake, stored: StoredPuts, of_sightings: pa.Table, of_origins: pa.Table
    ) -> "Corrections":
        """Work out which stored rows have to change after their puts were linked again.

        `of_sightings` and `of_origins` are the results of `link_puts` for the `stored` sightings
        and origins, row by row.
        """
        sightings = with_columns(stored.sightings, of_sightings)
        needs_stand_in = stands_for_message(sightings, dead_letter_queues(lake))

        # Compare the stand-ins that the new links require (`wanted`) with the stored ones.
        wanted = _with_copy_numbers(sightings.filter(needs_stand_in))
        existing = _with_copy_numbers(stored.stand_ins)
        key = [*IDENTITY, _COPY]
        wanted_routes = wanted.select([*key, c.RECORDED_ROUTE])
        remaining = existing.join(wanted_routes, key, join_type="inner", right_suffix="_new")
        new_routes = pa.table({c.RECORDED_ROUTE: remaining[f"{c.RECORDED_ROUTE}_new"]})

        # The recorded route can change for an origin, and for a stand-in that remains one.
        rerouted = [
            _changed(stored.origins, of_origins.select([c.RECORDED_ROUTE])),
            _changed(remaining, new_routes),
        ]
        return cls(
            sightings=_changed(stored.sightings, of_sightings.select(LINK)),
            rerouted=pa.concat_tables(rows.select([*_KEY, c.RECORDED_ROUTE]) for rows in rerouted),
            removed=existing.join(wanted, key, join_type="left anti"),
            added=wanted.join(existing, key, join_type="left anti").sort_by(POSITION),
        )

    def write(self, lake: Lake, pending: pa.Table | None = None) -> None:
        """Apply the changes. After a kill, linking again finds those that remain."""
        changed = [rows for rows in (self.rerouted, self.removed, self.added) if rows.num_rows]
        if changed:
            tables = (MESSAGES, OBSERVED_ROUTES, SIGHTINGS)
            check_deletable(lake, tables)
            lake.create(tables)
            since = min(pc.min(rows[c.PUT_TIME]).as_py() for rows in changed)
            with changing_messages(lake, since, "records of other queue managers were linked"):
                update_rows(lake, MESSAGES, self.rerouted, _KEY)
                add_messages(lake, self.added, pending)
                self._remove(lake)
        # The links are updated last, so that a retry after a kill still finds them changed.
        key = (*IDENTITY, POSITION)
        update_rows(lake, SIGHTINGS, self.sightings.select([*key, *LINK]), key)

    def _remove(self, lake: Lake) -> None:
        """Delete the messages that are later hops, and detach their observed routes."""
        count = self.removed.num_rows
        if not count:
            return
        # `_set_put_seq` copies these nulls to the routes, which then refer to no message.
        unnumbered = with_columns(self.removed, {c.PUT_SEQ: pa.nulls(count, pa.int64())})
        _set_put_seq(lake, unnumbered)

        # A lake deletes by the values of one column, so the rows are marked first.
        marked = with_columns(self.removed.select(_KEY), {LOAD_ID: pa.repeat(_SUPERSEDED, count)})
        update_rows(lake, MESSAGES, marked, _KEY)
        lake.delete(MESSAGES.name, LOAD_ID, _SUPERSEDED)


def add_messages(lake: Lake, puts: pa.Table, pending: pa.Table | None = None) -> None:
    """Number puts after the stored and the `pending` messages, and store them.

    `pending` has messages that are numbered already, but not written yet.
    """
    count = puts.num_rows
    if not count:
        return
    last_puts = read_last_puts(lake, puts[c.QMGR].unique().to_pylist())
    if pending is not None:
        last_puts = _including_pending(last_puts, pending)

    rows = with_columns(puts, {c.PUT_SEQ: pa.nulls(count, pa.int64())})
    # Only the rows of tables have `kept_values`, so the others get nulls there.
    numbered = assign_put_seq(in_schema(rows, MESSAGES.arrow(MESSAGES.names)), last_puts)
    # If some puts are older than stored ones, the routing results from those times on are stale.
    mark_late(lake, numbered.late_times)
    # An observed route refers to its message by put_seq.
    _set_put_seq(lake, numbered.rows)
    lake.append(MESSAGES.name, numbered.rows)


def _including_pending(stored: dict[str, LastPut], pending: pa.Table) -> dict[str, LastPut]:
    last_puts = dict(stored)
    maxima = pending.group_by(c.QMGR).aggregate([(c.PUT_SEQ, "max"), (c.PUT_TIME, "max")])
    for row in maxima.to_pylist():
        last = stored.get(row[c.QMGR], LastPut(0, 0))
        put_seq = max(last.put_seq, row[f"{c.PUT_SEQ}_max"])
        put_time = max(last.put_time, to_epoch_micros(row[f"{c.PUT_TIME}_max"]))
        last_puts[row[c.QMGR]] = LastPut(put_seq, put_time)
    return last_puts


def _set_put_seq(lake: Lake, messages: pa.Table) -> None:
    key = (*IDENTITY, c.INBOUND_CHANNEL)
    update_rows(lake, OBSERVED_ROUTES, messages.select([*key, c.PUT_SEQ]), key)


def update_rows(lake: Lake, table: Table, rows: pa.Table, key: Sequence[str]) -> None:
    if rows.num_rows:
        lake.update(table.name, frame_from_arrow(lake.spark, rows), same_names(key))


def _changed(rows: pa.Table, values: pa.Table) -> pa.Table:
    """Apply new `values` to some columns of `rows`, and return only the rows that change."""
    differs = pa.repeat(False, rows.num_rows)
    for name in values.column_names:
        old = rows[name]
        new = values[name]
        # A comparison with null is null. The values then differ unless both are null.
        is_one_null = pc.xor(old.is_null(), new.is_null())
        differs = pc.or_(differs, pc.coalesce(pc.not_equal(old, new), is_one_null))
    return with_columns(rows, values).filter(differs)


def _with_copy_numbers(puts: pa.Table) -> pa.Table:
    """Number the puts that cannot be told apart, so that a join pairs them one to one."""
    copies = puts.select(IDENTITY).to_pandas().groupby([*IDENTITY], sort=False).cumcount()
    return puts.append_column(_COPY, pa.array(copies, pa.int64()))
