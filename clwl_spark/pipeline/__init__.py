"""The lake's work: from stored configurations and puts to routes, counts and a verdict.

It takes MQ's configuration and the table `messages`, which `traffic` fills. It stores snapshots,
plans, `outcomes`, `hops`, their counts, and the doubts about them. Read `job/daily.py` first, and
then the folder of the step that you need.

The steps, in the daily job's order:

- `ingest`: stores each capture of the configuration as a snapshot.
- `events`: turns MQ's events into the snapshots between two captures.
- `route`: routes the new messages, exactly once.
- `backlogs`: follows the messages that wait for a channel, until they leave.
- `restate`: routes past messages again, after late or removed input.
- `account`: sums up a period, and finds the doubts about it.

`derived` lists the results of those steps, and refreshes them in order.

The steps share:

- `context`: an open lake with its settings.
- `snapshots`: writing and listing snapshots.
- `ledger`: what has been routed, what is pending, and the routing state.
- `counts`: the routed messages by path and time.

`choice_changes` finds the changes that moved messages to other hosts.

`views` has the SQL that analysts query, `maintenance` the work that no daily job needs, and
`migrations` all that knows an older format of the lake.
"""
