-- title: Internal: outcomes with a weight, for other views to sum. clwl's commands replace it with
--   the stored counts
-- row: the first hop of a message, or of several that are routed alike
-- column qmgr: As in outcomes
-- column put_seq: As in outcomes
-- column message_id: As in outcomes
-- column put_time: As in outcomes
-- column object_type: As in outcomes
-- column object_name: As in outcomes
-- column object_qmgr: As in outcomes
-- column snapshot_id: As in outcomes
-- column plan_id: As in outcomes
-- column reason: As in outcomes
-- column dest_qmgr: As in outcomes
-- column dest_object: As in outcomes
-- column channel: As in outcomes
-- column xmitq: As in outcomes
-- column is_local: As in outcomes
-- column bound: As in outcomes
-- column out_of_order: As in outcomes
-- column messages: Messages that the row stands for
-- column last_put: Latest put_time of those messages
SELECT
  qmgr, put_seq, message_id, put_time, object_type, object_name, object_qmgr, snapshot_id,
  plan_id, reason, dest_qmgr, dest_object, channel, xmitq, is_local, bound, out_of_order,
  CAST(1 AS BIGINT) AS messages, put_time AS last_put
FROM outcomes
