-- title: Who waits or waited for which channel, on any hop, and how the wait ended
-- row: the messages of ten minutes that wait alike
-- column outage: What is out: the queue manager that channels retry, or else the object at fault
-- column outage_start: Start of that outage. Overlapping waits for it are one outage
-- column snapshot_id: Snapshot in effect at put_time
-- column qmgr: Queue manager where the messages were put
-- column object_name: Queue name or topic string that the application used, or its class of names
-- column at_qmgr: Queue manager on which they wait
-- column xmitq: Transmission queue that holds them
-- column channel: Channel that they wait for; blank = none exists
-- column dest_qmgr: Queue manager at its other end; blank = not known
-- column status: The channel's status when the wait began; blank = not captured
-- column bound: As in hops
-- column cause: Kind of root cause, such as CHANNEL_DOWN
-- column cause_qmgr: Queue manager on which to fix it
-- column cause_object: Object to fix
-- column result: waiting, sent, moved (reallocated), blocking, or refused by the full queue
-- column stay_reason: Why waiting messages are not reallocated, such as BIND_ON_OPEN
-- column fails: True if they fail at or after this wait
-- column is_over_limit: True if the queue was full for them, provided that the outage lasted
-- column messages: Number of messages on the transmission queue
-- column first_put: Earliest put_time
-- column last_put: Latest put_time
-- column first_at: When the first one reached the queue
-- column last_at: When the last one did
-- column left_at: When they left it; null = they have not
-- column recovered_at: When the channel could send again; null = no snapshot or event shows that
-- column no_other_route: Why they took no other route: the rule that eliminated each other instance,
--   a binding, or that there is none. Null = their own channel works, or the reason is unknown
WITH own AS (
  SELECT
    CASE
      WHEN p.wait_cause = 'CHANNEL_DOWN' AND p.channel_state = 'RETRYING' AND p.next_qmgr <> ''
        THEN p.next_qmgr
      ELSE concat(p.wait_object, ' on ', p.wait_qmgr)
    END AS outage,
    p.snapshot_id, p.qmgr, p.first_object_name AS object_name, p.at_qmgr, p.xmitq,
    p.wait_channel AS channel, p.next_qmgr AS dest_qmgr, p.channel_state AS status, p.bound,
    p.wait_cause AS cause, p.wait_qmgr AS cause_qmgr, p.wait_object AS cause_object,
    coalesce(lower(p.wait_end), p.disposition) AS result,
    CASE WHEN p.wait_end IS NULL THEN p.stay_reason END AS stay_reason,
    coalesce(p.fails_next, false) AS fails, coalesce(p.is_over_limit, false) AS is_over_limit,
    n.messages, n.first_put, n.last_put,
    coalesce(p.reached_at, n.first_put) AS first_at, coalesce(p.reached_at, n.last_put) AS last_at,
    p.left_at, p.no_other_route,
    CASE
      WHEN p.wait_end = 'SENT' THEN p.left_at
      WHEN p.wait_end IS NOT NULL AND p.down_since IS NOT NULL THEN p.down_until
      WHEN p.wait_end IS NOT NULL THEN coalesce(p.left_at, p.reached_at, n.last_put)
    END AS recovered_at,
    CASE
      WHEN p.down_since < coalesce(p.reached_at, n.first_put) THEN p.down_since
      ELSE coalesce(p.reached_at, n.first_put)
    END AS began_at
  FROM held_paths AS p
  JOIN final_counts AS n ON n.path_id = p.held_path_id
  WHERE p.part = 'WAIT'
),
compared AS (
  SELECT
    *,
    max(coalesce(recovered_at, TIMESTAMP '2200-01-01 00:00:00')) OVER (
      PARTITION BY outage ORDER BY began_at ROWS BETWEEN UNBOUNDED PRECEDING AND 1 PRECEDING
    ) AS earlier_end
  FROM own
)
SELECT
  outage,
  max(CASE WHEN coalesce(earlier_end < began_at, true) THEN began_at END) OVER (
    PARTITION BY outage ORDER BY began_at RANGE BETWEEN UNBOUNDED PRECEDING AND CURRENT ROW
  ) AS outage_start,
  snapshot_id, qmgr, object_name, at_qmgr, xmitq, channel, dest_qmgr, status, bound, cause,
  cause_qmgr, cause_object, result, stay_reason, fails, is_over_limit, messages, first_put, last_put,
  first_at, last_at, left_at, recovered_at, no_other_route
FROM compared
