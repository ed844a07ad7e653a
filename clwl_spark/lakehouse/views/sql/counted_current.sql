-- title: Internal: current_hops with a weight. clwl's commands replace it with the stored counts
-- row: one hop of a message after its waits, or of several that are routed alike
-- column qmgr: As in current_hops
-- column put_time: As in current_hops
-- column snapshot_id: As in current_hops
-- column first_plan_id: As in current_hops
-- column ends: As in current_hops
-- column ending_id: As in current_hops
-- column delayed_until: As in current_hops
-- column wait_cause: As in current_hops
-- column wait_qmgr: As in current_hops
-- column wait_object: As in current_hops
-- column messages: Messages that the row stands for
-- column last_put: Latest put_time of those messages
SELECT
  qmgr, put_time, snapshot_id, first_plan_id, ends, ending_id, delayed_until, wait_cause, wait_qmgr,
  wait_object, CAST(1 AS BIGINT) AS messages, put_time AS last_put
FROM current_hops
