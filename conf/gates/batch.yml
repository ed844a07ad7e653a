# Gates that only `cw.check` runs. They compare a batch's outcomes or hops with its messages and its
# topology. The table `differences` is defined in clwl_spark/lakehouse/validate/batch_differences.py.
suite: cw.check
scope: outcomes
rules:
  - id: batch.puts
    title: Every result has its message's time, names, snapshot and error.
    why: Otherwise the row describes another put than the one that was made.
    remedy: Pass the messages and the topology that cw.route had, or route the batch again.
    runs_on: any
    sql: SELECT qmgr, put_seq, detail FROM differences WHERE gate = 'batch.puts'
  - id: batch.routes
    title: Every route and disposition is one that the topology allows for that put.
    why: No routing state can lead to this row.
    remedy: Pass the topology and the options that cw.route had, or route the batch again.
    runs_on: any
    sql: SELECT qmgr, put_seq, detail FROM differences WHERE gate = 'batch.routes'
  - id: batch.paths
    title: Every hop starts where the previous one led.
    why: A missing, repeated or misplaced hop makes the counts of arrivals wrong.
    remedy: If you filtered the hops, pass partial=True. Otherwise route the batch again.
    runs_on: any
    sql: SELECT qmgr, put_seq, detail FROM differences WHERE gate = 'batch.paths'
  - id: batch.choices
    title: Routing the messages again from the starting state gives the same rows.
    why: The same input always gives the same choices, so the rows or the input have changed.
    remedy: >-
      Pass all the messages, the state and the options that cw.route had. If the rows still differ,
      route the batch again.
    runs_on: any
    sql: SELECT qmgr, put_seq, detail FROM differences WHERE gate = 'batch.choices'
  - id: batch.followed
    severity: warn
    title: Every routed message is followed to its end, and no part of its path is in doubt.
    why: These messages may fail on a part of their path that is not known.
    remedy: >-
      Route without hops=0, or with a higher limit, and include every queue manager in the
      topology.
    runs_on: any
    sql: |
      SELECT qmgr, NULL AS put_seq,
        CAST(ROUND(SUM(messages)) AS BIGINT) || ' messages: ' || MIN(detail) AS detail
      FROM disposition_counts WHERE disposition = 'unknown' GROUP BY qmgr, cause
      UNION ALL
      SELECT qmgr, put_seq, detail FROM differences WHERE gate = 'batch.followed'
