-- title: How many messages end where and why. It reads the counts that `clwl route` stores,
--   so its speed does not depend on the number of messages. After --hops 0, it counts the outcomes.
--   Rejected puts are not included
-- row: a group of messages that were put in the same ten minutes, take the same path and end alike
-- column put_date: Date of the puts in the lake's time zone, whatever the session's is
-- column put_time: Start of the ten minutes in which the messages were put
-- column snapshot_id: Snapshot in effect at put_time
-- column run_id: Run that routed them (runs); null = unknown
-- column path_id: Their path (paths or held_paths); null = no counts are stored
-- column qmgr: Queue manager where the messages were put
-- column object_type: QUEUE or TOPIC
-- column object_name: Queue name or topic string that the application used, or its class of names,
--   such as AMQ.*
-- column object_qmgr: Object queue manager named by the put; blank = none
-- column bind: As in path_counts
-- column persistent: As in path_counts
-- column disposition: As in puts: refused or unknown if the end of the path is not stored
-- column is_harm: As in final_dispositions
-- column has_arrived: As in final_dispositions
-- column final_qmgr: As in final_dispositions
-- column final_queue: As in final_dispositions
-- column final_reason: As in final_dispositions
-- column subscription: As in final_dispositions
-- column cause: As in final_dispositions: blank = none; null = not followed
-- column cause_qmgr: As in final_dispositions
-- column cause_object: As in final_dispositions
-- column detail: As in final_dispositions
-- column fix: As in final_dispositions
-- column messages: Number of messages; each subscriber's copy of a publication counts
-- column bytes: Sum of their known lengths; null = none is known
-- column first_put: Earliest put_time
-- column last_put: Latest put_time
-- column progress: As in final_dispositions
-- column longest_delay_seconds: Greatest delay_seconds among them (final_dispositions)
-- column application: Application that put the messages; null = unknown
-- column confirmed: Number of the messages whose result MQ's records confirm
-- column corrected: Number whose result they corrected. The rest are only predicted
-- column reason: The same as final_reason, under its name in puts
-- column failure: As in puts
WITH known AS (
  SELECT
    h.path_id, e.disposition, e.final_qmgr, e.final_queue, e.final_reason, e.subscription, e.detail,
    e.fix, e.copies,
    {cause},
    {cause_qmgr},
    {cause_object},
    {progress} AS progress,
    CASE WHEN {is_late} THEN h.delayed_until END AS delayed_until,
    true AS is_final, e.is_quarantined
  FROM known_endings AS e
  JOIN current_paths AS h ON h.ending_id = e.ending_id
  WHERE {is_final}
  UNION ALL
  -- As in puts, the outcome decides where the end of the path is not stored.
  SELECT
    path_id,
    CASE WHEN reason <> 0 THEN 'refused' END AS disposition,
    CASE WHEN reason <> 0 THEN qmgr END AS final_qmgr,
    CAST(NULL AS STRING) AS final_queue, reason AS final_reason,
    CAST(NULL AS STRING) AS subscription, CAST(NULL AS STRING) AS detail,
    CAST(NULL AS STRING) AS fix, 1e0 AS copies, CAST(NULL AS STRING) AS cause,
    CAST(NULL AS STRING) AS cause_qmgr, CAST(NULL AS STRING) AS cause_object,
    CASE WHEN reason <> 0 THEN 'failed' END AS progress,
    CAST(NULL AS TIMESTAMP) AS delayed_until, false AS is_final, false AS is_quarantined
  FROM current_paths
  WHERE hop = 0
),
endings AS (
  SELECT *
  FROM (SELECT *, max(is_final) OVER (PARTITION BY path_id) AS has_final FROM known) AS k
  WHERE is_final OR NOT has_final
),
counted AS (
  SELECT
    n.put_date, n.put_time, p.snapshot_id, n.run_id, n.path_id,
    p.qmgr, p.object_type, p.object_name, p.object_qmgr, n.bind, n.persistent,
    coalesce(e.disposition, 'unknown') AS disposition,
    {is_harm} AS is_harm,
    {has_arrived} AS has_arrived,
    e.final_qmgr, e.final_queue, e.final_reason, e.subscription,
    e.cause, e.cause_qmgr, e.cause_object, e.detail, e.fix,
    n.messages * coalesce(e.copies, 1e0) AS messages,
    n.bytes * coalesce(e.copies, 1e0) AS bytes,
    n.first_put, n.last_put,
    coalesce(e.progress, 'unknown') AS progress,
    {seconds e.delayed_until - n.first_put} AS longest_delay_seconds,
    n.application,
    -- A command's period can cut a row short.
    least(coalesce(r.confirmed, 0), n.messages - least(coalesce(r.corrected, 0), n.messages))
      * coalesce(e.copies, 1e0) AS confirmed,
    least(coalesce(r.corrected, 0), n.messages) * coalesce(e.copies, 1e0) AS corrected
  FROM current_paths AS p
  JOIN current_counts AS n ON n.path_id = p.path_id
  -- The row in whose ten minutes a quarantine begins is unknown as a whole.
  LEFT JOIN quarantined_periods AS q ON n.last_put >= q.since AND (q.until IS NULL OR n.last_put < q.until)
  LEFT JOIN endings AS e ON e.path_id = p.path_id AND e.is_quarantined = (q.since IS NOT NULL)
  LEFT JOIN recorded_counts AS r
    ON r.path_id = n.path_id AND r.put_time = n.put_time AND r.put_date = n.put_date
    AND r.bind = n.bind AND r.length_class = n.length_class
    AND (r.run_id IS NOT DISTINCT FROM n.run_id)
    AND (r.persistent IS NOT DISTINCT FROM n.persistent)
    AND (r.application IS NOT DISTINCT FROM n.application)
  WHERE p.step = 1
  UNION ALL
  SELECT
    put_date, interval_start AS put_time, snapshot_id, run_id, CAST(NULL AS BIGINT) AS path_id,
    qmgr, object_type, object_name, object_qmgr,
    CAST(NULL AS STRING) AS bind, CAST(NULL AS BOOLEAN) AS persistent,
    CASE WHEN reason <> 0 THEN 'refused' ELSE 'unknown' END AS disposition,
    reason <> 0 AS is_harm,
    false AS has_arrived,
    CASE WHEN reason <> 0 THEN qmgr END AS final_qmgr, CAST(NULL AS STRING) AS final_queue,
    reason AS final_reason, CAST(NULL AS STRING) AS subscription,
    CAST(NULL AS STRING) AS cause, CAST(NULL AS STRING) AS cause_qmgr,
    CAST(NULL AS STRING) AS cause_object, CAST(NULL AS STRING) AS detail,
    CAST(NULL AS STRING) AS fix,
    CAST(count(*) AS DOUBLE) AS messages,
    CAST(NULL AS DOUBLE) AS bytes,
    min(u.put_time) AS first_put, max(u.put_time) AS last_put,
    CASE WHEN reason <> 0 THEN 'failed' ELSE 'unknown' END AS progress,
    CAST(NULL AS DOUBLE) AS longest_delay_seconds,
    CAST(NULL AS STRING) AS application,
    0e0 AS confirmed,
    0e0 AS corrected
  FROM (
    SELECT
      o.put_date, o.interval_start, o.put_time, o.snapshot_id, o.run_id, o.qmgr, o.object_type,
      o.object_name, o.object_qmgr, CASE WHEN q.since IS NULL THEN o.reason ELSE 0 END AS reason
    FROM uncounted_outcomes AS o
    LEFT JOIN quarantined_periods AS q
      ON o.put_time >= q.since AND (q.until IS NULL OR o.put_time < q.until)
  ) AS u
  GROUP BY
    put_date, interval_start, snapshot_id, run_id, qmgr, object_type, object_name, object_qmgr, reason
)
SELECT e.*, e.final_reason AS reason, {failure} AS failure
FROM counted AS e
