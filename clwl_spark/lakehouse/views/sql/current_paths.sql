-- title: Internal: the paths that current_counts refers to
-- row: one step of a path that some messages take
-- column path_id: As in paths
-- column step: As in paths
-- column snapshot_id: As in paths
-- column qmgr: As in paths
-- column hop: As in paths
-- column at_qmgr: As in paths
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
-- column final_qmgr: As in paths
-- column reader_state: As in paths
-- column ends: As in paths
-- column ending_id: As in paths
-- column happens: As in paths
-- column delayed_until: As in held_paths
-- column wait_cause: As in held_paths
-- column wait_qmgr: As in held_paths
-- column wait_object: As in held_paths
-- column is_rerouted: True if the route was chosen after a wait, or corrected by MQ's records
SELECT DISTINCT
  path_id, step, snapshot_id, qmgr, hop, at_qmgr, via, object_type, object_name, object_qmgr,
  plan_id, reason, dest_qmgr, dest_object, channel, xmitq, is_local, bound, deciding_rule,
  disposition, final_qmgr, reader_state, ends, ending_id, happens,
  CAST(NULL AS TIMESTAMP) AS delayed_until, CAST(NULL AS STRING) AS wait_cause,
  CAST(NULL AS STRING) AS wait_qmgr, CAST(NULL AS STRING) AS wait_object, false AS is_rerouted
FROM paths
UNION ALL
SELECT
  held_path_id, step, snapshot_id, qmgr, hop, at_qmgr, via, object_type, object_name, object_qmgr,
  plan_id, reason, dest_qmgr, dest_object, channel, xmitq, is_local, bound, deciding_rule,
  disposition, final_qmgr, reader_state, ends, CASE WHEN part <> 'WAIT' THEN ending_id END,
  part = 'HOP', delayed_until, wait_cause, wait_qmgr, wait_object,
  reached_at IS NOT NULL OR coalesce(route_source, '') = 'recorded'
FROM held_paths
