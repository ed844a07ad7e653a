-- title: Plans and their message counts. `clwl ask` and `lake.view` add the plans of later hops
--   that route_plans lacks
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
    plan_id,
    min(snapshot_id) AS snapshot_id,
    {count} AS messages,
    {count reason = 0} AS routed,
    {count reason <> 0} AS failed,
    {count bound} AS bound,
    min(put_time) AS first_put,
    max(last_put) AS last_put
  FROM counted_choices
  GROUP BY plan_id
),
joined AS (
  SELECT
    p.*, t.messages, t.routed, t.failed, t.bound, t.first_put, t.last_put,
    min(p.plan_id IS NOT NULL)
      OVER (PARTITION BY coalesce(p.snapshot_id, t.snapshot_id)) AS has_all_plans
  FROM (
    SELECT plan_id, snapshot_id, qmgr, object_type, object_name, object_qmgr, via, kind,
      resolved_object, choices
    FROM route_plans
  ) AS p
  FULL JOIN counted AS t ON t.plan_id = p.plan_id
),
followed AS (
  SELECT snapshot_id, bool_and(whole_paths) AS whole_paths FROM hop_coverage GROUP BY snapshot_id
)
SELECT
  p.plan_id,
  p.snapshot_id,
  p.qmgr,
  p.object_type,
  p.object_name,
  p.object_qmgr,
  p.via,
  p.kind,
  p.resolved_object,
  coalesce(p.choices, 1) AS choices,
  coalesce(p.messages, 0) AS messages,
  coalesce(p.routed, 0) AS routed,
  coalesce(p.failed, 0) AS failed,
  coalesce(p.bound, 0) AS bound,
  p.first_put,
  p.last_put,
  p.has_all_plans AND coalesce(f.whole_paths, true) AS whole_paths
FROM joined AS p
LEFT JOIN followed AS f ON f.snapshot_id = p.snapshot_id
WHERE p.plan_id IS NOT NULL
