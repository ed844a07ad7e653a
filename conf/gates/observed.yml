# Gates for `clwl validate --observed`, which compares MQ's counts and records with predictions.
# Rules can query these tables:
# - comparisons: one row per count, with the expected value, the range (lowest to highest) that
#   random variation and MQ's own cluster traffic explain, and the cause of any deviation.
# - conformity: one row per queue manager, plus '*' for all of them, with the number of records
#   compared, those that agree with the simulation's choice, valid (those that clwl conform
#   counts as conforming), and least (the least_agreement setting).
# - share_differences: qmgr, object_name and text of each split that unseen messages do not explain.
# - observed_rows: the number of counts and of compared records.
suite: observed
scope: observed
table: observed_counts
expectations:
  - id: observed.unique
    expect: expect_compound_columns_to_be_unique
    with: {column_list: [qmgr, object_type, object_name, remote_qmgr, from_time, to_time]}
    title: Each channel or queue has only one count per interval.
    why: With two counts, it is unclear which is right. Only the higher one is compared.
    remedy: Remove the duplicate row from observed_counts.
  - id: observed.object_type
    expect: expect_column_values_to_be_in_set
    with: {column: object_type, value_set: [CHANNEL, QUEUE]}
    title: object_type is CHANNEL or QUEUE.
    why: It shows whether the row counts messages sent over a channel or put to a queue.
    remedy: Correct the value in the source data.
  - id: observed.messages
    expect: expect_column_values_to_not_be_null
    with: {column: messages}
    title: Every count has a value in the messages column.
    why: A row without a value is not compared.
    remedy: Fix the job that writes observed_counts.
  - id: observed.negative
    expect: expect_column_values_to_be_between
    with: {column: messages, min_value: 0}
    title: No count is negative.
    why: >-
      MSGS resets when a channel restarts, so subtracting readings across a restart can give a
      negative count.
    remedy: Use only the later reading, with the channel's start time (CHSTATI) as from_time.
  - id: observed.time
    expect: expect_column_pair_values_a_to_be_greater_than_b
    with: {column_A: to_time, column_B: from_time}
    title: Every count's to_time is later than its from_time.
    why: An empty or reversed interval contains no messages to compare.
    remedy: Correct from_time and to_time.
rules:
  - id: observed.some
    title: The lake has observed counts or message records to compare.
    why: Without observations, the predictions cannot be checked.
    remedy: >-
      Load MQ's records with clwl load, or append counts from DISPLAY CHSTATUS MSGS or statistics
      messages to observed_counts. Run clwl conform to see why records are not compared.
    runs_on: any
    sql: |
      SELECT 'no counts or records to compare' AS detail
      FROM (SELECT SUM(counted) AS counted FROM observed_rows) AS n WHERE n.counted = 0
  - id: observed.conform
    title: >-
      The share of messages that went where predicted is at least least_agreement, overall and on
      each queue manager.
    why: >-
      If a queue manager does not route as predicted, other predictions for it are unreliable too.
    remedy: >-
      Run clwl conform to find the cause. To change the threshold, set least_agreement (the default
      is 0.99).
    runs_on: any
    sql: |
      SELECT qmgr, compared, agree, CASE WHEN qmgr = '*' THEN 'all queue managers: ' ELSE '' END
        || valid || ' of ' || compared || ' messages went where predicted' AS detail
      FROM conformity WHERE valid * 1.0 / compared < least
  - id: observed.shares
    severity: warn
    title: No recorded share is further from the prediction than unseen messages explain.
    why: A weight, a status or a binding differs from the lake, or much traffic is missing from it.
    remedy: Run clwl conform to see the shares and the possible causes.
    runs_on: any
    sql: |
      SELECT qmgr, object_name, text AS detail FROM share_differences
  - id: observed.other-traffic
    title: No count is higher than the loaded messages and MQ's own cluster traffic can explain.
    why: The messages table is missing some traffic, so shares calculated from it may be wrong.
    remedy: >-
      Load the missing messages. Check for other applications, and for a REFRESH CLUSTER during the
      interval.
    runs_on: any
    sql: |
      SELECT qmgr, object_type, object_name, remote_qmgr, from_time, detail
      FROM comparisons WHERE cause = 'OTHER_TRAFFIC'
  - id: observed.not-counted
    title: No count is lower than the number of messages put.
    why: >-
      A low count can mean that MSGS was reset by a channel restart, or that messages expired or are
      still on a transmission queue.
    remedy: >-
      Compare CHSTATI and CHSTADA with from_time, and check the transmission queue's CURDEPTH. Run
      clwl reallocate to see whether messages were rerouted.
    runs_on: any
    sql: |
      SELECT qmgr, object_type, object_name, remote_qmgr, from_time, detail
      FROM comparisons WHERE cause = 'NOT_COUNTED'
  - id: observed.bind-on-open
    severity: warn
    title: Binding does not skew the observed shares.
    why: >-
      With BIND_ON_OPEN or BIND_ON_GROUP, all messages of an open or group follow the first one. A
      few long opens give an uneven spread.
    remedy: >-
      Run ALTER QLOCAL('<queue>') DEFBIND(NOTFIXED) if the application allows it, or reopen the
      queue more often. Use QALIAS or QREMOTE for an instance of that type.
    runs_on: any
    sql: |
      SELECT qmgr, object_type, object_name, remote_qmgr, from_time, detail
      FROM comparisons WHERE cause = 'BIND_ON_OPEN'
  - id: observed.reset
    severity: warn
    title: Resets of the balancing history do not skew the observed shares.
    why: >-
      Changing or restarting a channel resets the balancing history. Snapshots record only roughly
      when that happened.
    remedy: >-
      Set the snapshot's valid_from to the time of the change. Compare the intervals before and
      after it separately.
    runs_on: any
    sql: |
      SELECT qmgr, object_type, object_name, remote_qmgr, from_time, detail
      FROM comparisons WHERE cause = 'RESET'
  - id: observed.shared-counters
    severity: warn
    title: Traffic to other queues on the same channels does not skew the observed shares.
    why: >-
      A channel has one balancing counter for all its queues, so traffic to one queue shifts the
      shares of another.
    remedy: Give queues that need an even spread their own cluster and channels.
    runs_on: any
    sql: |
      SELECT qmgr, object_type, object_name, remote_qmgr, from_time, detail
      FROM comparisons WHERE cause = 'SHARED_COUNTERS'
  - id: observed.unexplained
    title: No count differs from the prediction for an unknown reason.
    why: >-
      The ingested topology may differ from the one in use at the time, or a cluster workload exit
      may be choosing destinations.
    remedy: >-
      Ingest the topology from that time, and compare channel status and weights. If you use an
      exit, pass it with --exit.
    runs_on: any
    sql: |
      SELECT qmgr, object_type, object_name, remote_qmgr, from_time, detail
      FROM comparisons WHERE cause = 'UNKNOWN'
