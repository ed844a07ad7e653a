-- title: Internal: the stretches in which a queue manager chooses alike. They come from the paths,
--   so a period does not move them
-- row: a choosing put, and a snapshot under which it had messages
-- column chooser: As in choice_paths
-- column object_type: As in host_shares
-- column object_name: As in host_shares
-- column object_qmgr: As in host_shares
-- column qmgr: As in host_shares
-- column hop: As in host_shares
-- column via: As in host_shares
-- column at_object_name: As in host_shares
-- column at_object_qmgr: As in host_shares
-- column snapshot_id: The snapshot
-- column plan_id: Its plan; null = none is stored
-- column queue: As in host_shares
-- column bind_default: As in route_plans
-- column is_kept: True if a gateway's own instance takes the messages. Such a plan is not stored
-- column was_kept: is_kept of the row before
-- column previous_plan_id: Plan of the row before
-- column previous_bind_default: Its bind_default
-- column stretch: Number of the stretch, from 1
-- column is_first: True for the first snapshot of the stretch
-- column valid_from: When the snapshot takes effect
-- column ends_at: When the last snapshot of the stretch ends; null = it has not
WITH standings AS (
  SELECT plan_id, md5(CAST(array_sort(array_agg(host || ': ' || standing)) AS STRING)) AS standings
  FROM plan_hosts
  GROUP BY plan_id
),
ranked AS (
  SELECT
    c.chooser, c.object_type, c.object_name, c.object_qmgr, c.qmgr, c.hop, c.via, c.at_object_name,
    c.at_object_qmgr, c.snapshot_id, p.plan_id, p.resolved_object AS queue, p.bind_default,
    p.plan_id IS NULL AND c.hop > 1 AND c.host = c.qmgr AS is_kept,
    -- A message that has waited can have the plan of a later snapshot.
    row_number() OVER (
      PARTITION BY c.chooser, c.snapshot_id ORDER BY p.plan_id IS NULL, c.is_rerouted, c.plan_id
    ) AS place
  FROM choice_paths AS c
  LEFT JOIN route_plans AS p ON p.plan_id = c.plan_id
  WHERE c.happens OR p.plan_id IS NOT NULL
),
timed AS (
  SELECT
    r.*, s.valid_from, v.valid_until,
    concat_ws('|', h.standings, r.queue, r.bind_default, CAST(r.is_kept AS STRING)) AS choice
  FROM ranked AS r
  LEFT JOIN standings AS h ON h.plan_id = r.plan_id
  LEFT JOIN snapshots AS s ON s.snapshot_id = r.snapshot_id
  LEFT JOIN snapshot_periods AS v ON v.snapshot_id = r.snapshot_id
  WHERE r.place = 1
),
compared AS (
  SELECT
    *,
    lag(is_kept) OVER in_order AS was_kept,
    lag(plan_id) OVER in_order AS previous_plan_id,
    lag(bind_default) OVER in_order AS previous_bind_default,
    coalesce(lag(choice) OVER in_order <> choice, true) AS is_first
  FROM timed
  WINDOW in_order AS (PARTITION BY chooser ORDER BY valid_from NULLS FIRST, snapshot_id)
),
numbered AS (
  SELECT
    *,
    CAST(sum(CASE WHEN is_first THEN 1 ELSE 0 END) OVER (
      PARTITION BY chooser ORDER BY valid_from NULLS FIRST, snapshot_id
    ) AS BIGINT) AS stretch
  FROM compared
)
SELECT
  chooser, object_type, object_name, object_qmgr, qmgr, hop, via, at_object_name, at_object_qmgr,
  snapshot_id, plan_id,
  CASE WHEN is_kept THEN max(queue) OVER (PARTITION BY chooser) ELSE queue END AS queue,
  bind_default, is_kept, was_kept, previous_plan_id, previous_bind_default, stretch, is_first,
  valid_from,
  first_value(valid_until) OVER (
    PARTITION BY chooser, stretch ORDER BY valid_from DESC NULLS LAST, snapshot_id DESC
  ) AS ends_at
FROM numbered
