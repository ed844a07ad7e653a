-- question: Which queue managers host a queue but received no messages for it?
-- answers: One row per object, idle host and the rule that eliminated the host's last candidate,
--   with the number of messages put. If there is no rule, the host was a valid route: its messages
--   could not be sent, or it was never chosen, because of low traffic, binding, CLWLMRUC, or another
--   host that was catching up. `clwl ask host-shares` shows which. `clwl ask unused-queues` lists the
--   queues that nothing was put to.
WITH received AS (
  SELECT object_type, object_name, object_qmgr, dest_qmgr, {count} AS messages
  FROM current_paths AS p
  JOIN final_counts AS n ON n.path_id = p.path_id
  WHERE is_choice AND reason = 0 AND (is_sent OR (is_local AND coalesce(disposition, '') NOT IN {stopped}))
  GROUP BY object_type, object_name, object_qmgr, dest_qmgr
)
SELECT
  h.object_name,
  h.object_qmgr,
  h.dest_qmgr,
  h.rule,
  coalesce(h.rule_name, 'none: it is a route') AS rule_name,
  CAST(sum(h.plan_messages) AS BIGINT) AS messages_put,
  count(DISTINCT h.qmgr) AS putting_queue_managers,
  w.whole_paths,
  min(h.reason) AS reason
FROM host_verdicts AS h
-- A put that names a queue manager chooses among gateways, which do not host its queue.
JOIN route_plans AS p ON p.plan_id = h.plan_id AND p.kind = 'QUEUE'
LEFT JOIN received AS r ON r.object_type = h.object_type AND r.object_name = h.object_name
  AND r.object_qmgr = h.object_qmgr AND r.dest_qmgr = h.dest_qmgr
CROSS JOIN (SELECT coalesce(bool_and(whole_paths), true) AS whole_paths FROM plan_traffic) AS w
WHERE h.plan_messages > 0 AND coalesce(r.messages, 0) = 0
GROUP BY h.object_type, h.object_name, h.object_qmgr, h.dest_qmgr, h.rule, h.rule_name,
  w.whole_paths
ORDER BY messages_put DESC, h.object_name, h.object_qmgr, h.object_type, h.dest_qmgr,
  h.rule NULLS LAST
