-- title: Internal: the hops of the paths that final_counts refers to
-- row: one hop of a path. A path that was not followed has only the first
-- column path_id: As in paths
-- column snapshot_id: As in paths
-- column qmgr: As in paths
-- column via: As in paths
-- column object_type: As in paths
-- column object_name: As in paths
-- column object_qmgr: As in paths
-- column plan_id: As in paths
-- column reason: As in paths
-- column dest_qmgr: As in paths
-- column dest_object: As in paths
-- column channel: As in paths
-- column xmitq: As in paths
-- column is_local: As in paths
-- column bound: As in paths
-- column deciding_rule: As in paths
-- column disposition: As in paths
-- column reader_state: As in paths
-- column ends: As in paths
-- column ending_id: As in paths
-- column hop: Hop number; 1 = the application's put
-- column at_qmgr: Queue manager of this hop
-- column happens: As in paths; null = the path was not followed
-- column is_choice: True if at_qmgr chooses a route or fails the put. A final delivery to a local
--   queue is no choice, because the hop before it already names that destination
-- column is_sent: True if the message leaves at_qmgr over a channel, and does not wait or fail there
-- column is_open: True if the later hops are missing
SELECT
  path_id, snapshot_id, qmgr, via, object_type, object_name, object_qmgr, plan_id, reason,
  dest_qmgr, dest_object, channel, xmitq, is_local, bound, deciding_rule, disposition,
  reader_state, ends, ending_id, hop, coalesce(at_qmgr, qmgr) AS at_qmgr, happens,
  -- A gateway that balances between its own instance and others keeps its local share.
  coalesce(happens, true)
    AND (hop <= 1 OR max(fails_or_sends) OVER (PARTITION BY plan_id)) AS is_choice,
  reason = 0 AND NOT is_local
    AND NOT coalesce(final_qmgr = at_qmgr AND disposition IN {stopped}, false) AS is_sent,
  CASE
    WHEN ends IS NULL THEN hop = max(hop) OVER (PARTITION BY path_id)
    ELSE ends IN ('NOT_FOLLOWED', 'MORE_HOPS', 'LOOP') AND reason = 0
      AND coalesce(disposition, '') <> 'looping'
  END AS is_open
FROM (
  SELECT
    path_id, snapshot_id, qmgr, via, object_type, object_name, object_qmgr, plan_id, reason,
    dest_qmgr, dest_object, channel, xmitq, is_local, bound, deciding_rule, disposition,
    -- Computed before the windows: after them, Sail cannot plan a view's filter on the hop.
    reader_state, ends, ending_id, greatest(hop, 1) AS hop, at_qmgr, happens, final_qmgr,
    reason <> 0 OR NOT is_local AS fails_or_sends
  FROM paths WHERE hop > 0 OR ends = 'NOT_FOLLOWED'
  UNION ALL
  SELECT
    held_path_id, snapshot_id, qmgr, via, object_type, object_name, object_qmgr, plan_id, reason,
    dest_qmgr, dest_object, channel, xmitq, is_local, bound, deciding_rule, disposition,
    reader_state, ends, ending_id, greatest(hop, 1), at_qmgr, part = 'HOP', final_qmgr,
    -- A failure that only MQ's records show says nothing about the plan.
    reason = 0 AND NOT is_local
  FROM held_paths WHERE part <> 'WAIT'
) AS steps
