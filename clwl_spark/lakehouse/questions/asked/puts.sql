-- question: What became of each put?
-- answers: One row per put or copy of a publication, in time order. The disposition is unknown until
--   `clwl route --hops` has followed the message. Your kept columns come last. The view puts has more
--   columns.
SELECT
  put_time, qmgr, put_seq, object_name, disposition, final_qmgr, final_queue, deciding_rule,
  snapshot_id, load_id, run_id, delay_seconds, message_id /* kept columns */
FROM puts
WHERE TRUE /* object: object_name */
ORDER BY put_time NULLS LAST, qmgr, put_seq, final_qmgr NULLS LAST, final_queue, disposition
