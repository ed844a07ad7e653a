"""The stretches of time in which a chooser's choice stays the same.

A stretch can last for many days. Each day stores every chooser's last stretch, so that the next
day continues it without reading earlier counts. A day's rows never depend on a later day.
"""

import json
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import date

import pyarrow as pa
import xxhash

from clwl_spark.lakehouse.answers.choices import Choice, Chooser, Plans
from clwl_spark.lakehouse.answers.days import midnights, times_of_days
from clwl_spark.lakehouse.answers.final_counts import IS_REROUTED
from clwl_spark.lakehouse.answers.standings import NO_HOST, Plan
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.time_ranges import TimeRanges
from clwl_spark.lakehouse.store.zone import lake_zone
from clwl_spark.spark.frames import collect_rows
from clwl_spark.tables import columns as c
from clwl_spark.tables.counts import PUT_DATE
from clwl_spark.tables.published import STRETCHES
from clwl_spark.tables.timestamps import FIRST


@dataclass
class Stretch:
    """What is known of a stretch so far. Times are in microseconds.

    Attributes:
        signature: a hash that is equal for the snapshots under which the choice is the same.
        snapshot_id: its first snapshot, and `plan_id` its stored plan there.
        queue: the object after name resolution.
        is_kept: the gateway's own instance takes the messages. Such a plan is not stored.
        doubt: why the end of its puts is not known.
        previous_plan_id: the last plan of the stretch before.
        change: what changed at its start for all hosts alike.
        other_change: what to report if no host's standing has changed.
        steady_hosts: the hosts that were routes in every earlier stretch; None = there was none.
        has_chosen: the chooser has had a choice of hosts, in this stretch or before.
        any_queue: an object that the chooser's put has resolved to.
        last_snapshot_id: its latest snapshot, and `last_plan_id` its plan there.
        balanced: the messages for which the balancing chose each host.
        turns: the choices of each host's channels, for all queues.
        first_turns: the start of the ten minutes in which each host was first chosen.
        told: the phases, as values of `is_caught_up`, whose first day has had its rows.
    """

    signature: str
    snapshot_id: str
    plan_id: int | None
    queue: str | None
    bind_default: str | None
    is_kept: bool
    doubt: str | None
    began_at: int | None
    previous_plan_id: int | None = None
    change: str | None = None
    other_change: str | None = None
    steady_hosts: list[str] | None = None
    has_chosen: bool = False
    any_queue: str | None = None
    last_snapshot_id: str = ""
    last_plan_id: int | None = None
    balanced: dict[str, int] = field(default_factory=dict)
    turns: dict[str, int] = field(default_factory=dict)
    first_turns: dict[str, int] = field(default_factory=dict)
    told: list[bool] = field(default_factory=list)


Stretches = dict[Chooser, Stretch]
"""The last stretch of each chooser."""


def stretch_under(
    previous: Stretch | None, choices: Sequence[Choice], plans: Plans, valid_from: int | None
) -> Stretch:
    """Return the stretch that a chooser's choices under one snapshot continue or begin."""
    # One choice stands for the snapshot. A message that has waited can have a later one's plan.
    lead = min(choices, key=lambda choice: _lead_order(choice, plans))
    snapshot_id = lead.step[c.SNAPSHOT_ID]
    if previous and previous.last_snapshot_id == snapshot_id:
        return previous

    plan = plans.get(lead.step[c.PLAN_ID])
    stretch = _new_stretch(lead, plan, valid_from)
    if previous and previous.signature == stretch.signature:
        previous.last_snapshot_id = snapshot_id
        previous.last_plan_id = stretch.plan_id
        previous.doubt = stretch.doubt
        return previous
    return _after(previous, stretch, lead.chooser.qmgr, plans) if previous else stretch


def _lead_order(choice: Choice, plans: Plans) -> tuple[bool, bool, int, str]:
    plan_id = choice.step[c.PLAN_ID]
    return plan_id not in plans, choice.step[IS_REROUTED], plan_id or 0, choice.host


def _new_stretch(lead: Choice, plan: Plan | None, valid_from: int | None) -> Stretch:
    is_kept = plan is None and lead.chooser.hop > 1 and lead.host == lead.chooser.qmgr
    row = plan.row if plan else {}
    standings = sorted((host, each.text) for host, each in plan.standings.items()) if plan else []
    queue = row.get(c.RESOLVED_OBJECT)
    choice = (standings, queue, row.get(c.BIND_DEFAULT), is_kept, lead.doubt is None)
    return Stretch(
        signature=xxhash.xxh64_hexdigest(json.dumps(choice).encode()),
        snapshot_id=lead.step[c.SNAPSHOT_ID],
        plan_id=row.get(c.PLAN_ID),
        queue=queue,
        bind_default=row.get(c.BIND_DEFAULT),
        is_kept=is_kept,
        doubt=lead.doubt,
        began_at=valid_from,
        last_snapshot_id=lead.step[c.SNAPSHOT_ID],
        last_plan_id=row.get(c.PLAN_ID),
    )


def _after(previous: Stretch, stretch: Stretch, qmgr: str, plans: Plans) -> Stretch:
    """Add to a new stretch what it takes from the one before, and how the two differ."""
    change = None
    if previous.is_kept:
        change = f"{qmgr}: its local queue no longer takes every message"
    elif stretch.is_kept:
        change = f"{qmgr}: its local queue takes every message"
    elif stretch.doubt is not None:
        change = f"unknown: {stretch.doubt}"
    elif previous.doubt is not None:
        change = f"the route is known (before, {previous.doubt})"

    other_change = None
    bind_defaults = {previous.bind_default, stretch.bind_default}
    if None not in bind_defaults and len(bind_defaults) > 1:
        other_change = f"DEFBIND is {stretch.bind_default}"
    elif previous.last_plan_id is not None and stretch.queue is not None:
        other_change = f"the name resolves to {stretch.queue}"

    steady = route_hosts(plans.get(previous.plan_id))
    if previous.steady_hosts is not None:
        steady = [host for host in steady if host in previous.steady_hosts]
    return replace(
        stretch,
        previous_plan_id=previous.last_plan_id,
        change=change,
        other_change=other_change,
        steady_hosts=steady,
        has_chosen=previous.has_chosen,
        any_queue=previous.any_queue,
    )


def route_hosts(plan: Plan | None) -> list[str]:
    """Return the hosts to which a plan can send messages."""
    standings = plan.standings if plan else {}
    return sorted(
        host for host, each in standings.items() if each.expected_share and host != NO_HOST
    )


def stretch_rows(lake: Lake, day: date, stretches: Mapping[Chooser, Stretch]) -> pa.Table:
    """Return a day's row of the table `stretches`."""
    start = times_of_days([day], lake_zone(lake)).start
    # A row with other fields belongs to another lake format, whose migration derives it again.
    text = json.dumps([(chooser, vars(each)) for chooser, each in stretches.items()])
    row = {PUT_DATE: day, c.PUT_TIME: start, STRETCHES.name: text}
    return pa.Table.from_pylist([row], STRETCHES.arrow(STRETCHES.names))


def stretches_before(lake: Lake, day: date, published_days: Iterable[date]) -> Stretches:
    """Return the stretches as the last published day before a day has left them."""
    zone = lake_zone(lake)
    earlier = [other for other in published_days if other < day]
    # Without an earlier day, the table can still have the row of the last day that has expired.
    since = midnights(max(earlier), zone)[0] if earlier else FIRST
    times = TimeRanges.of([(since, midnights(day, zone)[0])])
    rows = collect_rows(lake.read_times(STRETCHES.name, times)).sort_by(c.PUT_TIME)
    if not rows.num_rows:
        return {}
    stored = json.loads(rows[STRETCHES.name][-1].as_py())
    return {Chooser(*chooser): Stretch(**fields) for chooser, fields in stored}
