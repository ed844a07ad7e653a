-- title: The hops that messages take once their waits have ended and MQ's records are applied.
--   The table hops has the prediction as of the put
-- row: a message on one queue manager of the path that it really takes
-- column qmgr: As in hops
-- column put_seq: As in hops
-- column message_id: MQMD.MsgId in hexadecimal, as MQ tools show it
-- column put_time: As in hops
-- column run_id: As in hops
-- column first_plan_id: As in hops
-- column hop: As in hops
-- column at_qmgr: As in hops
-- column object_type: As in hops
-- column object_name: As in hops
-- column object_qmgr: As in hops
-- column snapshot_id: As in hops
-- column plan_id: As in hops
-- column reason: As in hops
-- column dest_qmgr: As in hops
-- column dest_object: As in hops
-- column channel: As in hops
-- column xmitq: As in hops
-- column is_local: As in hops
-- column bound: As in hops
-- column deciding_rule: As in hops
-- column ends: As in hops
-- column disposition: As in hops
-- column final_qmgr: As in hops
-- column final_reason: As in hops
-- column ending_id: As in hops
-- column happens: As in hops
-- column part: As in held_paths; null = the message was never held
-- column delayed_until: As in held_paths
-- column wait_cause: As in held_paths
-- column wait_qmgr: As in held_paths
-- column wait_object: As in held_paths
-- column route_source: As in hops
SELECT
  h.qmgr, h.put_seq, hex(h.message_id) AS message_id,
  h.put_time, h.run_id, h.first_plan_id, h.hop, h.at_qmgr,
  h.object_type, h.object_name, h.object_qmgr, h.snapshot_id, h.plan_id, h.reason, h.dest_qmgr,
  h.dest_object, h.channel, h.xmitq, h.is_local, h.bound, h.deciding_rule, h.ends, h.disposition,
  h.final_qmgr, h.final_reason, h.ending_id, h.happens, CAST(NULL AS STRING) AS part,
  CAST(NULL AS TIMESTAMP) AS delayed_until, CAST(NULL AS STRING) AS wait_cause,
  CAST(NULL AS STRING) AS wait_qmgr, CAST(NULL AS STRING) AS wait_object, h.route_source
FROM shown_held_messages AS m
RIGHT JOIN shown_hops AS h
  ON h.qmgr = m.qmgr AND h.put_seq = m.put_seq AND h.put_time = m.put_time
  AND h.first_plan_id = m.first_plan_id AND (h.message_id IS NOT DISTINCT FROM m.message_id)
  AND (h.run_id IS NOT DISTINCT FROM m.run_id)
WHERE m.held_path_id IS NULL
UNION ALL
SELECT
  m.qmgr, m.put_seq, hex(m.message_id), m.put_time, m.run_id, m.first_plan_id, p.hop, p.at_qmgr,
  p.object_type,
  CASE WHEN p.object_name = p.first_object_name THEN m.object_name ELSE p.object_name END,
  CASE WHEN p.object_qmgr = p.first_object_qmgr THEN m.object_qmgr ELSE p.object_qmgr END,
  p.snapshot_id, p.plan_id, p.reason,
  CASE WHEN p.dest_qmgr = p.first_object_qmgr THEN m.object_qmgr ELSE p.dest_qmgr END,
  CASE WHEN p.dest_object = p.first_object_name THEN m.object_name ELSE p.dest_object END,
  p.channel, p.xmitq, p.is_local, p.bound, p.deciding_rule, p.ends, p.disposition,
  CASE WHEN p.final_qmgr = p.first_object_qmgr THEN m.object_qmgr ELSE p.final_qmgr END,
  p.final_reason, p.ending_id, p.happens, p.part, p.delayed_until, p.wait_cause, p.wait_qmgr,
  p.wait_object, p.route_source
FROM held_paths AS p
JOIN shown_held_messages AS m ON m.held_path_id = p.held_path_id
WHERE p.part <> 'WAIT'
