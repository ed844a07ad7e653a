"""Checks that turn a snapshot's flows into findings.

A check yields a `Finding` for each fault that it sees. Merging the symptoms of one cause, and
ranking them, is left to the caller. Read the modules in this order:

1. `snapshot` chooses the puts to follow, and runs all checks. `sample_puts` picks the puts that
   stand for all others.
2. `usage` has `FlowUsage`, which the checks take: the flows, and how much traffic uses each.
3. The checks on flows: `dead_ends` (messages that reach no reader), `channels` (channels that
   cannot run), `starvation` (instances that get no messages), `cluster_updates` (stale caches),
   `limits` (MAXMSGL) and `bound_channels` (DEFBIND(OPEN) behind a gateway). `binding_notes`
   has the note on binding that goes with a share.
4. `references` checks definitions by themselves, without flows.

`splits` is separate. It tests whether the shares that hosts got are too skewed to be chance.
"""
