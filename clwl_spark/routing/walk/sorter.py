"""Sort a slice of a batch, and separate what the choices need from the rest of its messages.

Each window of the slice becomes a *run*, with a few integers for each message, and some *sorted
blocks*, with the same messages in the same order. Only the run goes to the task that chooses.

The output does not depend on the order in which blocks arrive, so a repeated task gives the same
bytes.

Source: SEMANTICS 11 (turns), P25.
"""

import json
from collections.abc import Iterator, Sequence
from typing import Final

import numpy as np
import pandas as pd
import pyarrow as pa
import pyarrow.compute as pc
import xxhash

from clwl_spark.mq.algorithm.choose import Flags, Ints
from clwl_spark.mq.algorithm.walk import NO_NODE
from clwl_spark.mq.vocabulary import Via
from clwl_spark.routing.arrow_rows import columns_of, compact_dictionaries, factorize_rows, names_in
from clwl_spark.routing.choice.bindings import BindingRules, Bindings
from clwl_spark.routing.choice.bucket import by_sender
from clwl_spark.routing.choice.duplicates import DuplicateFilter
from clwl_spark.routing.links.transitions import Transitions
from clwl_spark.routing.plans.bucket_plans import NO_BINDING, BucketPlans
from clwl_spark.routing.results.output import RoutedBlock
from clwl_spark.routing.transport.blocks import (
    NAMES,
    OPTIONAL_KEYS,
    REPEAT_KEY,
    START,
    TRAITS,
    bounded_parts,
    to_ipc,
)
from clwl_spark.routing.transport.window import Payloads, Slice, Spool, Window, sort_window
from clwl_spark.tables import columns as c

KIND_RUN: Final = "RUN"
"""Its data has the messages, and its payload their openings, if any. Its split is its slice and its
number there."""
KIND_SORTED: Final = "SORTED"
"""Its data has the keys of the messages. Its split is its *label*: a number that spreads the blocks
over tasks, and a hash of its place and contents."""
OPENING: Final = "opening"
"""In a run, the message's row among its *openings*, or NO_OPENING. These are the distinct values of
the columns that can bind a message or give it a recorded route."""
NO_OPENING: Final = -1
ID_HASH: Final = "id_hash"
IS_RECORDED: Final = "is_recorded"
"""The message is a channel's put, which a gateway's trace has recorded as a message of its own."""
BLOCKS: Final = b"blocks"
"""In a run's metadata, the label and the number of messages of each of its sorted blocks."""
NEWEST: Final = b"newest"
"""In a run's metadata, its greatest put_time."""
SEPARATE_OPENS: Final = b"separate_opens"
"""In the metadata of a sorted block's keys, its `BindingKinds.separate_opens`."""


def node_plans(transitions: Transitions, plans: BucketPlans) -> Ints:
    """Return the index of each node's plan."""
    return np.array([plans.index[plan_id] for plan_id in transitions.plan_id.tolist()], np.int32)


class Sorter:
    """Sorts slices. With `has_exit`, sorted blocks keep the keys that a message exit reads."""

    def __init__(
        self, transitions: Transitions, plans: BucketPlans, rules: BindingRules, *, has_exit: bool
    ) -> None:
        self._transitions = transitions
        self._plans = plans
        self._rules = rules
        self._has_exit = has_exit
        self._plan_of_node = node_plans(transitions, plans)

        has_routes = np.diff(plans.first_route[plans.first_choice]) > 0
        is_by_channel = plans.plans[c.VIA].to_numpy() == Via.CLUSTER
        self._is_channel_put: Flags = (has_routes & is_by_channel)[self._plan_of_node]
        # A node that another leads to, or that replaces another, is not a first one.
        self._is_channel_put[transitions.to[transitions.to != NO_NODE]] = False
        self._is_channel_put[transitions.cases.named_node] = False

        self._binds_later = np.zeros(len(self._plan_of_node), np.bool_)
        self._binds_later[[node for node, later in transitions.binding_nodes.items() if later]] = 1
        no_routes = dict.fromkeys(plans.qmgrs, ())
        self._bindings = Bindings(plans, [], no_routes, shares_null_opens=rules.shares_null_opens)

    def sort(
        self, slice_number: int, payloads: Payloads, duplicates: DuplicateFilter
    ) -> Iterator[RoutedBlock]:
        """Yield a slice's runs and sorted blocks, and its duplicates or the lookups for them."""
        block_number = slice_number
        for run_number, parts in enumerate(payloads.spool.windows()):
            keys = pa.concat_tables(part.keys for part in parts)
            plan = self._plan_of_node[keys[START].to_numpy()]

            # In place of its binding key, each message has its row of `keys`.
            key_rows = np.arange(len(plan), dtype=np.int32)
            window = Window.of(parts, self._plans.sender[plan], plan, key_rows)
            window = sort_window(window, parts, payloads)
            window = duplicates.remove_from(window, payloads)
            yield from duplicates.drain()
            if duplicates.is_asking or not len(window.plan):
                continue

            # These are the turns that the messages have unless earlier ones delay them. The task
            # that chooses knows the real turns, and has to sort again only where they differ.
            turn = np.empty_like(window.put_time)
            for _, own in by_sender(window):
                turn[own] = np.maximum.accumulate(window.put_time[own])
            rows = window.key[np.argsort(turn, kind="stable")]
            keys = keys.take(rows).combine_chunks()
            payload = pa.concat_tables(
                payloads.spool.payload_table(part.block).slice(part.start, len(part.keys))
                for part in parts
            )
            payload = payload.take(rows).combine_chunks()
            place = f"{slice_number} {run_number}"

            blocks = []
            for own_keys, own_payload in self._block_contents(keys, payload):
                data = to_ipc(own_keys, compress=payloads.form.compresses)
                carried = to_ipc(own_payload, compress=payloads.form.compresses)
                digest = xxhash.xxh3_128_hexdigest(place.encode() + data + carried)
                label = f"{block_number} {digest}"
                block_number += 1
                messages = own_keys.num_rows
                blocks.append((label, messages))
                yield RoutedBlock(KIND_SORTED, messages, data, payload=carried, split=label)

            if self._rules.follows_records and payloads.spool.with_records:
                records = _recorded_routes(parts, payloads.spool).take(rows)
                keys = keys.append_column(c.RECORDED_ROUTE, records)
            run, openings = self._run_of(keys, payload)
            newest = str(window.put_time.max())
            run = run.replace_schema_metadata({BLOCKS: json.dumps(blocks), NEWEST: newest})
            data = to_ipc(run, compress=payloads.form.compresses)
            yield RoutedBlock(KIND_RUN, run.num_rows, data, payload=openings, split=place)

    def _block_contents(
        self, keys: pa.Table, payload: pa.Table
    ) -> Iterator[tuple[pa.Table, pa.Table]]:
        """Cut sorted messages into blocks. Yield the keys that each needs, and its payload."""
        names = [c.PUT_SEQ, c.PUT_TIME]
        if c.OBJECT_NAME in keys.column_names:
            names += [c.PLAN_ID, *NAMES]
        if self._has_exit:
            names += OPTIONAL_KEYS

        start = 0
        for carried in bounded_parts(payload):
            own_keys = keys.slice(start, carried.num_rows)
            start += carried.num_rows
            plan = self._plan_of_node[own_keys[START].to_numpy()]
            separate_opens = self._bindings.binding_kinds(own_keys, plan).separate_opens
            own_keys = compact_dictionaries(own_keys.select(names))
            yield own_keys.replace_schema_metadata({SEPARATE_OPENS: str(separate_opens)}), carried

    def _run_of(self, keys: pa.Table, payload: pa.Table) -> tuple[pa.Table, bytes]:
        """Return the columns that the choices depend on, and the serialized openings."""
        columns = columns_of(keys.select(names_in(keys, (START, c.PUT_SEQ, c.PUT_TIME, TRAITS))))
        if REPEAT_KEY in payload.column_names:
            columns[REPEAT_KEY] = payload[REPEAT_KEY]
        if self._is_channel_put.any():
            # The kernel uses both so that a put that a gateway recorded is not balanced twice.
            ids = pc.fill_null(payload[c.MESSAGE_ID], b"").to_numpy()
            columns[ID_HASH] = pd.util.hash_array(ids, categorize=False).view(np.int64)
            is_channel_put = self._is_channel_put[keys[START].to_numpy()]
            columns[IS_RECORDED] = is_channel_put & ids.astype(np.bool_)

        has_opening = self._may_be_bound(keys)
        if c.RECORDED_ROUTE in keys.column_names:
            has_opening |= keys[c.RECORDED_ROUTE].is_valid().to_numpy()
        if not has_opening.any():
            return pa.table(columns), b""

        opened = keys.select(names_in(keys, (START, *OPTIONAL_KEYS, *NAMES, c.RECORDED_ROUTE)))
        opening_rows, openings = factorize_rows(opened.filter(has_opening))
        columns[OPENING] = np.full(keys.num_rows, NO_OPENING, np.int32)
        columns[OPENING][has_opening] = opening_rows
        return pa.table(columns), to_ipc(openings, compress=True)

    def _may_be_bound(self, keys: pa.Table) -> Flags:
        if not self._transitions.bound_routes:
            return np.zeros(keys.num_rows, np.bool_)
        node = keys[START].to_numpy()
        kind = self._bindings.binding_kinds(keys, self._plan_of_node[node]).kind
        # A later put is a channel's. It keeps the group, but not the application's MQOPEN.
        has_later_key = keys[c.GROUP_ID].is_valid().to_numpy() | self._rules.shares_null_opens
        may_be_bound: Flags = (kind != NO_BINDING) | (self._binds_later[node] & has_later_key)
        return may_be_bound


def _recorded_routes(parts: Sequence[Slice], spool: Spool) -> pa.ChunkedArray:
    chunks = []
    for part in parts:
        if part.block in spool.with_records:
            records = spool.read_keys(part.block)[c.RECORDED_ROUTE]
            chunks += records.slice(part.start, part.keys.num_rows).cast(pa.binary()).chunks
        else:
            chunks.append(pa.nulls(part.keys.num_rows, pa.binary()))
    return pa.chunked_array(chunks)
