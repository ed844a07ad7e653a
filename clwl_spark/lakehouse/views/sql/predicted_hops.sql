-- title: Internal: the hops as of the put, before any wait or record of MQ changes them
-- row: one hop of a row of final_counts
-- column path_id: As in current_paths
-- column snapshot_id: As in current_paths
-- column qmgr: As in current_paths
-- column via: As in current_paths
-- column object_type: As in current_paths
-- column object_name: As in current_paths
-- column object_qmgr: As in current_paths
-- column plan_id: As in current_paths
-- column reason: As in current_paths
-- column dest_qmgr: As in current_paths
-- column dest_object: As in current_paths
-- column channel: As in current_paths
-- column xmitq: As in current_paths
-- column is_local: As in current_paths
-- column bound: As in current_paths
-- column deciding_rule: As in current_paths
-- column disposition: As in current_paths
-- column reader_state: As in current_paths
-- column ends: As in current_paths
-- column ending_id: As in current_paths
-- column hop: As in current_paths
-- column at_qmgr: As in current_paths
-- column happens: As in current_paths
-- column is_choice: As in current_paths
-- column is_sent: As in current_paths
-- column is_open: As in current_paths
-- column hour: Start of the hour of put_time, in the lake's time zone
-- column messages: As in final_counts
-- column first_put: As in final_counts
-- column last_put: As in final_counts
-- column application: As in final_counts
-- column out_of_order: As in final_counts, on hop 1
SELECT
  p.*, date_trunc('HOUR', n.put_time) AS hour, n.messages, n.first_put, n.last_put, n.application,
  p.hop = 1 AND n.out_of_order AS out_of_order
FROM current_paths AS p
JOIN final_counts AS n ON n.routed_path_id = p.path_id
