"""Turn requests (who puts to what) into plans (the routes that each put can take).

Start with `plans.Planner`. Its `lookup` resolves names (`names`, or `topics` for publications) and
lists the `candidates`. The planner marks the `failing_routes` and applies the `rules`. `facts` then
packs the plans for routing.

Many functions take the same arguments:

- `topology`: the snapshots' tables.
- `senders`: one row per putting queue manager, from `snapshots.views.describe_viewers`. The column
  `viewer` names it, while `qmgr` names the owner of an object.
- `materialize`: applied to frames that several steps read. Without it, Spark recomputes them for
  each step, and planning takes about seven times as long.
"""
