"""The path engine: where each put ends, over all queue managers.

A plan has the routes of a put on one queue manager. This package follows those routes from one
queue manager to the next, and works out which share of the messages is delivered, waits or fails.

Read these first, in this order:

1. `model.py` has the types: `Put`, `Hop` and `Ending`.
2. `engine.py` has `Paths`, which takes puts and returns their flows by the next four modules.
3. `put_plans.py` plans a batch of puts.
4. `hops.py` finds where each route of a plan leads.
5. `flow_hops.py` decides what becomes of the messages on each route.
6. `flows.py` adds up the hops of a put, weighted by `visits.py`.

A hop reads the snapshot through `network.py` and `references.py`, and asks:

- Does the channel carry the message? `channels.py`, and `connections/` for its definitions.
- Does the queue take it, and is it read? `queues.py`, `dynamic_queues.py` and `readers.py`.
- Who gets a publication? `subscriptions.py` and `topics.py`.
- How does a put that fails end? `failed_puts.py`, and `causes.py` for the explanation.
- Can the plan be trusted? `doubts.py`, `repositories.py` and `caches.py`.

The rest works with whole flows:

- `entry_points.py` lists the puts that are possible, and `later_hops.py` saves planning passes.
- `verdicts.py` sums up a flow, and `root_causes.py` finds the object to fix.
- `findings.py` merges and ranks the faults that commands report. `failure_findings.py` and
  `subscription_scopes.py` explain a single put.
- `changes/` simulates a change or an outage, and `compare.py` compares flows before and after.
"""
