-- title: How many messages end where and why, hour by hour. It sums final_dispositions, and adds
--   the messages that were rejected or not followed
-- row: an hour, a snapshot, a putting queue manager, an object, and one way of ending
-- column day: Start of the day of put_time, in the lake's time zone
-- column hour: Start of the hour of put_time, in the lake's time zone
-- column snapshot_id: Snapshot in effect at put_time; null = the messages were rejected
-- column qmgr: Queue manager where the messages were put
-- column object_type: QUEUE or TOPIC
-- column object_name: Queue name or topic string that the application used
-- column object_qmgr: Object queue manager named by the put; blank = none
-- column disposition: As in final_dispositions, or rejected for an invalid put. It is unknown or
--   refused until `clwl route` has followed the messages
-- column is_harm: As in final_dispositions
-- column has_arrived: As in final_dispositions
-- column final_qmgr: Queue manager where the messages end; blank = not known
-- column final_queue: Queue that holds them; blank = none, or not known
-- column final_reason: MQ reason code (MQRC) of the put that failed; 0 = none
-- column cause: Kind of root cause, NOT_FOLLOWED, or the error of a rejected put; blank = none
-- column cause_qmgr: Queue manager on which to fix it; blank = none
-- column cause_object: Object to fix; blank = none
-- column detail: What is wrong; blank = nothing
-- column fix: How to fix it; blank = none
-- column is_expected: True if messages is an estimate from expected shares
-- column messages: Number of messages; each subscriber's copy of a publication counts
-- column first_put: Earliest put_time
-- column last_put: Latest put_time
-- column progress: As in final_dispositions, or rejected
-- column longest_delay_seconds: Greatest delay_seconds among them (final_dispositions)
-- column put_date: Date of the puts in the lake's time zone, whatever the session's is
WITH first_hops AS (
  -- Subtracting counts is much cheaper than joining outcomes to hops.
  SELECT put_time, snapshot_id, qmgr, object_type, object_name, object_qmgr, reason, last_put,
    messages AS owed
  FROM counted_outcomes
  UNION ALL
  SELECT put_time, snapshot_id, qmgr, object_type, object_name, object_qmgr, reason, last_put,
    -messages AS owed
  FROM counted_hops
  WHERE hop = 1 AND first_plan_id IS NOT NULL
),
not_followed AS (
  SELECT
    date_trunc('HOUR', put_time) AS hour, snapshot_id, qmgr,
    coalesce(object_type, 'QUEUE') AS object_type, object_name, object_qmgr, reason,
    CAST(sum(owed) AS DOUBLE) AS messages, min(put_time) AS first_put, max(last_put) AS last_put
  FROM first_hops
  GROUP BY 1, 2, 3, 4, 5, 6, 7
),
rejected AS (
  SELECT
    date_trunc('HOUR', put_time) AS hour, qmgr, coalesce(object_type, 'QUEUE') AS object_type,
    object_name, coalesce(object_qmgr, '') AS object_qmgr, error,
    CAST(count(*) AS DOUBLE) AS messages, min(put_time) AS first_put, max(put_time) AS last_put
  FROM rejected_messages
  WHERE error <> 'DUPLICATE'
  GROUP BY 1, 2, 3, 4, 5, 6
),
counted AS (
  SELECT
    date_trunc('HOUR', put_time) AS hour, snapshot_id, qmgr, object_type, object_name, object_qmgr,
    disposition, is_harm, has_arrived, final_qmgr, final_queue, final_reason,
    cause, cause_qmgr, cause_object, detail, fix, is_expected,
    sum(messages) AS messages, min(put_time) AS first_put, max(last_put) AS last_put,
    progress, max(longest_delay_seconds) AS longest_delay_seconds
  FROM counted_endings
  GROUP BY 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16, 17, 18, 22
  UNION ALL
  SELECT
    hour, snapshot_id, qmgr, object_type, object_name, object_qmgr,
    CASE WHEN reason = 0 THEN 'unknown' ELSE 'refused' END, reason <> 0, false,
    CASE WHEN reason = 0 THEN '' ELSE qmgr END, '', reason,
    'NOT_FOLLOWED', '', '', 'only the first hop is known', 'run clwl route --hops 8, or clwl daily',
    false,
    messages, first_put, last_put,
    CASE WHEN reason = 0 THEN 'unknown' ELSE 'failed' END, CAST(NULL AS DOUBLE)
  FROM not_followed
  WHERE messages > 0
  UNION ALL
  SELECT
    hour, CAST(NULL AS STRING), qmgr, object_type, object_name, object_qmgr,
    'rejected', false, false, '', '', 0,
    error, '', '', 'the put could not be routed', 'see clwl ask set-aside', false,
    messages, first_put, last_put, 'rejected', CAST(NULL AS DOUBLE)
  FROM rejected
)
SELECT date_trunc('DAY', hour) AS day, counted.*, CAST(date_trunc('DAY', hour) AS DATE) AS put_date
FROM counted
