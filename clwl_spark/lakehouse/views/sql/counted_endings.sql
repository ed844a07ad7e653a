-- title: Internal: final_dispositions with a weight, for other views to sum
-- row: the end of a message, or of several that end alike
-- column qmgr: As in final_dispositions
-- column put_time: As in final_dispositions
-- column object_type: As in final_dispositions
-- column object_name: As in final_dispositions
-- column object_qmgr: As in final_dispositions
-- column snapshot_id: As in final_dispositions
-- column disposition: As in final_dispositions
-- column final_qmgr: As in final_dispositions
-- column final_queue: As in final_dispositions
-- column final_reason: As in final_dispositions
-- column cause: As in final_dispositions
-- column cause_object: As in final_dispositions
-- column cause_qmgr: As in final_dispositions
-- column detail: As in final_dispositions
-- column is_expected: As in final_dispositions
-- column is_harm: As in final_dispositions
-- column has_arrived: As in final_dispositions
-- column fix: As in final_dispositions
-- column messages: Messages that the row stands for
-- column last_put: Latest put_time of those messages
-- column progress: As in final_dispositions
-- column longest_delay_seconds: Greatest delay_seconds among them (final_dispositions)
-- column first_plan_id: As in hops
-- column subscription: As in final_dispositions
SELECT
  h.qmgr, h.put_time, p.object_type, p.object_name, p.object_qmgr, h.snapshot_id,
  coalesce(e.disposition, 'unknown') AS disposition,
  e.final_qmgr, e.final_queue, e.final_reason,
  {cause},
  {cause_object},
  {cause_qmgr},
  e.detail,
  e.is_expected,
  {is_harm} AS is_harm,
  {has_arrived} AS has_arrived,
  e.fix, e.copies * h.messages AS messages, h.last_put,
  {progress} AS progress,
  CASE WHEN {is_late} THEN {seconds h.delayed_until - h.put_time} END AS longest_delay_seconds,
  h.first_plan_id, e.subscription
FROM counted_current AS h
LEFT JOIN quarantined_periods AS q ON h.last_put >= q.since AND (q.until IS NULL OR h.last_put < q.until)
JOIN known_endings AS e ON e.ending_id = h.ending_id AND e.is_quarantined = (q.since IS NOT NULL)
LEFT JOIN route_plans AS p ON p.plan_id = h.first_plan_id
WHERE {is_final}
