"""The lake and its daily job. Start with `daily.py`, which lists the job's steps.

Each step has a folder:

    ingest     stores each capture of the configuration as a snapshot
    validate   runs the quality gates on snapshots and outcomes
    load       stores puts and MQ's records; `events` turns MQ's events into snapshots
    route      routes the new messages, exactly once; `backlogs` follows those that wait
    restate    routes past messages again, after late or removed input
    summary    sums up a period, and finds the doubts about it
    verdicts   publishes each day's `findings` and its verdict, and reads those of any period

`job` connects the outline with those folders, and has the job's settings and result. `derived`
lists what the steps derive from the input, and refreshes it in order.

The steps share:

    context            an open lake with its settings
    store              Delta tables, over delta-rs or Spark
    stored_snapshots   writing and listing snapshots
    runs               what has been routed, what is pending, and the routing state
    counts             the routed messages by path and time
    answers            derives a day's `traffic`, `host_load` and `host_shares` from the counts
    publish            replaces the days that are out of date in those tables
    coverage           the periods that each kind of input covers
    choice_changes     the changes that moved messages to other hosts

`views` and `questions` have the SQL for analysts, `maintenance` the work that no daily job needs,
and `migrations` all that knows an older format of the lake.
"""
