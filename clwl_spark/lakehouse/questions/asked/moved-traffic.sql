-- question: Where did traffic move when the topology changed?
-- answers: Each destination's share of an object's messages under a valid snapshot, compared with
--   the previous snapshot in which the object had traffic at that hop. The largest changes come
--   first; changes under 1 percentage point are omitted. change is what host_shares gives for that
--   time; if it is empty, the choice was the same. `clwl diff BEFORE AFTER` lists all changes.
WITH stepped AS (
  SELECT t.object_type, t.object_name, t.object_qmgr, t.hop, t.dest_qmgr, t.share, t.snapshot_id,
    t.whole_paths, h.valid_from,
    dense_rank() OVER (
      PARTITION BY t.object_type, t.object_name, t.object_qmgr, t.hop
      ORDER BY h.valid_from, t.snapshot_id
    ) AS step
  FROM share_per_snapshot AS t
  JOIN snapshots AS h ON h.snapshot_id = t.snapshot_id
  WHERE h.status = 'VALID'
),
sides AS (
  SELECT object_type, object_name, object_qmgr, hop, dest_qmgr, step + 1 AS step, snapshot_id,
    whole_paths, valid_from, share AS share_before, 0e0 AS share_after, FALSE AS is_after
  FROM stepped
  UNION ALL
  SELECT object_type, object_name, object_qmgr, hop, dest_qmgr, step, snapshot_id,
    whole_paths, valid_from, 0e0 AS share_before, share AS share_after, TRUE AS is_after
  FROM stepped
),
named AS (
  SELECT object_type, object_name, object_qmgr, hop, dest_qmgr, share_before, share_after,
    max(CASE WHEN is_after THEN valid_from END) OVER one_step AS changed_at,
    max(CASE WHEN NOT is_after THEN snapshot_id END) OVER one_step AS before_it,
    max(CASE WHEN is_after THEN snapshot_id END) OVER one_step AS after_it,
    min(whole_paths) OVER one_step AS whole_paths
  FROM sides
  WINDOW one_step AS (PARTITION BY object_type, object_name, object_qmgr, hop, step)
),
changes AS (
  SELECT changed_at, before_it, after_it, object_type, object_name, object_qmgr, hop, dest_qmgr,
    whole_paths, sum(share_before) AS share_before, sum(share_after) AS share_after
  FROM named
  WHERE before_it IS NOT NULL AND after_it IS NOT NULL
  GROUP BY changed_at, before_it, after_it, object_type, object_name, object_qmgr, hop, dest_qmgr,
    whole_paths
),
causes AS (
  SELECT
    object_type AS of_type, at_object_name, at_object_qmgr, hop AS of_hop, snapshot_id,
    min(change) AS change
  FROM host_shares
  -- The end of catching up is not a change of snapshot.
  JOIN (SELECT snapshot_id AS id, valid_from FROM snapshots) AS s ON id = snapshot_id
  WHERE changed_at <= valid_from
  GROUP BY object_type, at_object_name, at_object_qmgr, hop, snapshot_id
)
SELECT
  changed_at,
  before_it,
  after_it,
  object_name,
  object_qmgr,
  dest_qmgr,
  share_before,
  share_after,
  100 * (share_after - share_before) AS points,
  hop,
  whole_paths,
  change
FROM changes
LEFT JOIN causes ON of_type = object_type AND at_object_name = object_name
  AND at_object_qmgr = object_qmgr AND of_hop = hop AND snapshot_id = after_it
WHERE round(abs(share_after - share_before), 9) >= 0.01
ORDER BY round(abs(share_after - share_before), 6) DESC, changed_at, after_it, object_name,
  object_qmgr, object_type, hop, dest_qmgr
