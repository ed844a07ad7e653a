-- title: Internal: how often the balancing chose each channel. All queues share these turns
-- row: a snapshot, a choosing queue manager and a cluster channel
-- column snapshot_id: Snapshot in effect at the puts
-- column qmgr: Queue manager that chose
-- column host: Queue manager at the other end of the channel
-- column channel: The channel
-- column turns: Number of choices
SELECT
  p.snapshot_id, coalesce(p.at_qmgr, p.qmgr) AS qmgr, p.dest_qmgr AS host, p.channel,
  {count} AS turns
FROM (SELECT *, max(hop) OVER (PARTITION BY path_id) AS last_hop FROM current_paths) AS p
JOIN current_counts AS n ON n.path_id = p.path_id
-- A path has only hop 0 if its messages were routed without --hops.
WHERE (p.happens OR p.last_hop = 0) AND p.channel IS NOT NULL
  AND NOT coalesce(p.bound, false) AND NOT p.is_rerouted
GROUP BY p.snapshot_id, coalesce(p.at_qmgr, p.qmgr), p.dest_qmgr, p.channel
