-- title: Internal: how often the balancing chose each channel. All queues share these turns
-- row: a snapshot, a day, a choosing queue manager and a cluster channel
-- column snapshot_id: Snapshot in effect at the puts
-- column put_date: As in host_shares
-- column qmgr: Queue manager that chose
-- column host: Queue manager that it chose
-- column channel: The channel; blank = a local instance, which takes turns with the channels
-- column turns: Number of choices
SELECT
  p.snapshot_id, n.put_date, p.chosen_on AS qmgr, p.dest_qmgr AS host, p.way AS channel,
  {count} AS turns
FROM (
  SELECT
    snapshot_id, path_id, plan_id, dest_qmgr, happens, bound, is_rerouted, is_local,
    coalesce(at_qmgr, qmgr) AS chosen_on,
    CASE WHEN is_local THEN '' ELSE channel END AS way,
    max(hop) OVER (PARTITION BY path_id) AS last_hop
  FROM current_paths
) AS p
JOIN (
  SELECT DISTINCT plan_id FROM route_candidates WHERE eliminated_by IS NULL AND NOT is_local
) AS r ON r.plan_id = p.plan_id
JOIN (
  SELECT path_id, put_date, sum(messages) AS messages FROM current_counts GROUP BY path_id, put_date
) AS n ON n.path_id = p.path_id
-- A path has only hop 0 if its messages were routed with --hops 0.
WHERE (p.happens OR p.last_hop = 0) AND p.way IS NOT NULL
  AND NOT coalesce(p.bound, false) AND NOT p.is_rerouted
GROUP BY p.snapshot_id, n.put_date, p.chosen_on, p.dest_qmgr, p.way
