-- title: Internal: hops with a weight, for other views to sum. clwl's commands replace it with
--   the stored counts
-- row: one hop of a message as of its put, or of several that are routed alike
-- column qmgr: As in hops
-- column put_seq: As in hops
-- column message_id: As in hops
-- column put_time: As in hops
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
-- column hop: As in hops
-- column at_qmgr: As in hops
-- column ends: As in hops
-- column disposition: As in hops
-- column final_qmgr: As in hops
-- column final_reason: As in hops
-- column ending_id: As in hops
-- column first_plan_id: As in hops
-- column deciding_rule: As in hops
-- column messages: Messages that the row stands for
-- column last_put: Latest put_time of those messages
SELECT
  qmgr, put_seq, message_id, put_time, object_type, object_name, object_qmgr, snapshot_id,
  plan_id, reason, dest_qmgr, dest_object, channel, xmitq, is_local, bound, hop, at_qmgr, ends,
  disposition, final_qmgr, final_reason, ending_id, first_plan_id, deciding_rule,
  CAST(1 AS BIGINT) AS messages, put_time AS last_put
FROM hops
