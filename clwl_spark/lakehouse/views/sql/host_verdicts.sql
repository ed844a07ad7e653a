-- title: Whether each host of an object is a route, and if not, why
-- row: a plan and a queue manager with an instance of its object
-- column plan_id: Plan ID
-- column snapshot_id: Snapshot that the plan applies to
-- column qmgr: Queue manager where the message is put
-- column object_type: QUEUE or TOPIC
-- column object_name: Queue name or topic string
-- column object_qmgr: Object queue manager named by the put; blank = none
-- column dest_qmgr: Queue manager with an instance
-- column is_route: True if messages can go there
-- column rule: Rule that eliminated the host's last candidate; null = it is a route
-- column rule_name: Name of that rule
-- column plan_messages: Messages that used the plan
-- column messages: How many of them went to dest_qmgr
-- column whole_paths: As in plan_traffic
-- column reason: Why the host or one of its channels is eliminated, or why messages to it wait, in
--   the words of host_shares; null = nothing is in their way
WITH worded AS (
  SELECT
    plan_id, dest_qmgr, eliminated_by, {obstacle} AS obstacle,
    -- A host is out when its last candidate is.
    place = max(place) OVER (PARTITION BY plan_id, dest_qmgr) AS is_last
  FROM (
    SELECT c.*, coalesce(l.place, 99) AS place
    FROM route_candidates AS c LEFT JOIN ladder AS l ON l.rule = c.eliminated_by
  ) AS c
  -- The candidate that lasts longest has the best value of each rule that it has passed.
  WINDOW longest_first AS (PARTITION BY plan_id, choice ORDER BY place DESC, dest_qmgr, channel)
),
hosts AS (
  SELECT
    plan_id, dest_qmgr, min(CASE WHEN is_last THEN eliminated_by END) AS rule,
    coalesce(min(CASE WHEN is_last THEN obstacle END),
      min(CASE WHEN {loses_channel} THEN obstacle END)) AS reason
  FROM worded GROUP BY plan_id, dest_qmgr
)
SELECT
  h.plan_id, p.snapshot_id, p.qmgr, p.object_type, p.object_name, p.object_qmgr, h.dest_qmgr,
  h.rule IS NULL AS is_route,
  l.rule, l.rule_name, p.messages AS plan_messages, coalesce(r.messages, 0) AS messages,
  p.whole_paths, h.reason
FROM hosts AS h
JOIN plan_traffic AS p ON p.plan_id = h.plan_id
LEFT JOIN ladder AS l ON l.rule = h.rule
LEFT JOIN (
  SELECT plan_id, dest_qmgr, {count} AS messages FROM predicted_hops WHERE is_choice AND reason = 0
  GROUP BY 1, 2
) AS r ON r.plan_id = h.plan_id AND r.dest_qmgr = h.dest_qmgr
