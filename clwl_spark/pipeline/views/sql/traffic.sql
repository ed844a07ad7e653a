-- title: How many messages end where and why. It reads the counts that `clwl route --hops` stores,
--   so its speed does not depend on the number of messages. Rejected puts are not included
-- row: a row of path_counts and one way in which its messages end
-- column put_date: Date of the puts in UTC. As a DATE, it is the same in every session time zone
-- column put_time: Start of the ten minutes in which the messages were put
-- column snapshot_id: Snapshot in effect at put_time
-- column run_id: Run that routed them (runs); null = an earlier release
-- column path_id: Their path (paths or held_paths)
-- column qmgr: Queue manager where the messages were put
-- column object_type: QUEUE or TOPIC
-- column object_name: Queue name or topic string that the application used, or its class of names,
--   such as AMQ.*
-- column object_qmgr: Object queue manager named by the put; blank = none
-- column bind: As in path_counts
-- column persistent: As in path_counts
-- column disposition: As in final_dispositions; unknown if the end of the path is not stored
-- column is_harm: As in final_dispositions
-- column has_arrived: As in final_dispositions
-- column final_qmgr: As in final_dispositions
-- column final_queue: As in final_dispositions
-- column final_reason: As in final_dispositions
-- column subscription: As in final_dispositions
-- column cause: As in final_dispositions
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
WITH endings AS (
  SELECT
    h.path_id, e.disposition, e.final_qmgr, e.final_queue, e.final_reason, e.subscription, e.detail,
    e.fix, e.copies,
    {cause},
    {cause_qmgr},
    {cause_object},
    {progress} AS progress,
    CASE WHEN {is_late} THEN h.delayed_until END AS delayed_until
  FROM hop_endings AS e
  JOIN current_paths AS h ON h.ending_id = e.ending_id
  WHERE {is_final}
)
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
LEFT JOIN endings AS e ON e.path_id = p.path_id
JOIN current_counts AS n ON n.path_id = p.path_id
LEFT JOIN recorded_counts AS r
  ON r.path_id = n.path_id AND r.put_time = n.put_time AND r.put_date = n.put_date
  AND r.bind = n.bind AND r.length_class = n.length_class
  AND (r.run_id IS NOT DISTINCT FROM n.run_id) AND (r.persistent IS NOT DISTINCT FROM n.persistent)
  AND (r.application IS NOT DISTINCT FROM n.application)
WHERE p.step = 1
