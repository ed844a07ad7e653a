-- question: Which queues depend on a single queue manager, and why?
-- answers: Requests whose messages can go to only one queue manager, most messages first. hosts
--   counts the queue managers with an instance. Each of the other hosts has a row with the rule
--   that eliminated it. If other_host is empty, no other instance exists. Kind QMGR means that the
--   application or an alias names the queue manager.
WITH counted AS (
  SELECT
    plan_id,
    count(*) AS hosts,
    count(*) FILTER (WHERE is_route) AS routes,
    max(CASE WHEN is_route THEN dest_qmgr END) AS only_host
  FROM host_verdicts
  WHERE plan_messages > 0
  GROUP BY plan_id
)
SELECT
  p.qmgr,
  p.object_name,
  p.object_qmgr,
  p.kind,
  p.snapshot_id,
  c.only_host,
  p.messages,
  c.hosts,
  h.dest_qmgr AS other_host,
  h.rule,
  h.rule_name,
  p.whole_paths,
  h.reason
FROM counted AS c
JOIN plan_traffic AS p ON p.plan_id = c.plan_id
LEFT JOIN host_verdicts AS h ON h.plan_id = c.plan_id AND NOT h.is_route
WHERE c.routes = 1
ORDER BY p.messages DESC, p.qmgr, p.object_name, p.object_qmgr, p.snapshot_id, p.plan_id,
  other_host NULLS LAST
