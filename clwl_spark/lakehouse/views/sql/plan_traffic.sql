-- title: Plans and their message counts. The messages of a class of names, such as AMQ.*,
--   count under the plan of that class
-- row: a plan (route_plans): a distinct request in a snapshot
-- column plan_id: Plan ID
-- column snapshot_id: Snapshot that the plan applies to
-- column qmgr: Queue manager where the message is put
-- column object_type: QUEUE or TOPIC
-- column object_name: Queue name or topic string
-- column object_qmgr: Object queue manager named by the put; blank = none
-- column via: LOCAL = put by an application, CLUSTER = arrived over a cluster channel
-- column kind: Kind of destination that the request resolves to
-- column resolved_object: Object after name resolution
-- column choices: Choices per message: one per copy of a publication, otherwise 1
-- column messages: Outcomes of the plan; each copy of a publication counts
-- column routed: Outcomes with reason 0
-- column failed: Outcomes with any other reason. For messages that do not arrive, use puts
-- column bound: Outcomes bound to the route of an earlier message
-- column first_put: Earliest put_time; null = no messages
-- column last_put: Latest put_time
-- column whole_paths: False if later hops of that snapshot, or their plans, are missing
WITH counted AS (
  SELECT
    plan_id, min(snapshot_id) AS snapshot_id, {count} AS messages, {count reason = 0} AS routed,
    {count bound} AS bound, min(first_put) AS first_put, max(last_put) AS last_put
  FROM predicted_hops WHERE is_choice GROUP BY plan_id
),
incomplete AS (
  SELECT snapshot_id FROM hop_coverage WHERE NOT whole_paths
  UNION
  SELECT t.snapshot_id FROM counted AS t LEFT JOIN route_plans AS p ON p.plan_id = t.plan_id
  WHERE p.plan_id IS NULL
)
SELECT
  p.plan_id, p.snapshot_id, p.qmgr, p.object_type, p.object_name, p.object_qmgr, p.via, p.kind,
  p.resolved_object, coalesce(p.choices, 1) AS choices, coalesce(t.messages, 0) AS messages,
  coalesce(t.routed, 0) AS routed,
  coalesce(t.messages - t.routed, 0) AS failed, coalesce(t.bound, 0) AS bound, t.first_put,
  t.last_put, i.snapshot_id IS NULL AS whole_paths
FROM route_plans AS p
LEFT JOIN counted AS t ON t.plan_id = p.plan_id
LEFT JOIN incomplete AS i ON i.snapshot_id = p.snapshot_id
