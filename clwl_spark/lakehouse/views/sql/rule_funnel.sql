-- title: Candidates that each rule eliminates from each plan, in rule order
-- row: a plan and a rule that eliminated candidates; a final row counts the remaining routes
-- column plan_id: Plan ID
-- column snapshot_id: Snapshot that the plan applies to
-- column qmgr: Queue manager where the message is put
-- column object_type: QUEUE or TOPIC
-- column object_name: Queue name or topic string
-- column object_qmgr: Object queue manager named by the put; blank = none
-- column place: Position in the lake's rule order; 99 = the remaining routes
-- column rule: Number of the rule; null = the remaining routes
-- column rule_name: Name of the rule
-- column candidates: Candidates before the rule, summed over all copies of a publication
-- column eliminated: Candidates that it eliminated; 0 for the routes
-- column candidates_left: Candidates after the rule
-- column is_deciding: True for the last rule that eliminated a candidate, ignoring the cluster
--   rules 0, 1 and 2
-- column messages: Messages that used the plan
-- column eliminated_messages: eliminated multiplied by messages: the rule's effect on traffic
-- column whole_paths: As in plan_traffic
WITH by_rule AS (
  SELECT
    c.plan_id, coalesce(l.place, 99) AS place, c.eliminated_by AS rule,
    coalesce(l.rule_name, 'routes') AS rule_name,
    count(*) AS rows_here, count(c.eliminated_by) AS eliminated
  FROM route_candidates AS c LEFT JOIN ladder AS l ON l.rule = c.eliminated_by
  GROUP BY 1, 2, 3, 4
),
falling AS (
  SELECT
    *, CAST(sum(rows_here) OVER (PARTITION BY plan_id ORDER BY place DESC) AS BIGINT) AS candidates,
    max(CASE WHEN rule NOT IN (0, 1, 2) THEN place END)
      OVER (PARTITION BY plan_id) AS deciding_place
  FROM by_rule
)
SELECT
  f.plan_id, p.snapshot_id, p.qmgr, p.object_type, p.object_name, p.object_qmgr, f.place, f.rule,
  f.rule_name, f.candidates, f.eliminated, f.candidates - f.eliminated AS candidates_left,
  coalesce(f.place = f.deciding_place, false) AS is_deciding,
  p.messages, f.eliminated * p.messages AS eliminated_messages, p.whole_paths
FROM falling AS f
JOIN plan_traffic AS p ON p.plan_id = f.plan_id
