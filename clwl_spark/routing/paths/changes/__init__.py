"""Changes to a snapshot: applying them, and finding the flows that they affect.

Read in this order:

1. `parser.py` parses a change.
2. `apply.py` applies it to a snapshot in memory. It uses `operations.py` for stops and starts,
   `cluster_caches.py` for what other members learn, and `defaults.py`.
3. `rows.py` finds the rows that then differ, and `scope.py` the puts that these can affect.
4. `effect.py` traces only those puts again. `outside_senders.py` covers clients and the like.

`restart.py` shows what changes once channels start again, and `outages.py` simulates failures.
"""
