-- question: Which messages arrived out of order?
-- answers: Messages that were routed after a message with a higher put_seq on the same queue
--   manager. They were balanced in the order they arrived, so their destination may differ from the
--   one they would get in put order. Only the first hop can be out of order, and it is the one shown.
SELECT
  qmgr,
  put_seq,
  put_time,
  object_name,
  object_qmgr,
  dest_qmgr,
  channel,
  hex(message_id) AS message_id
FROM outcomes
WHERE out_of_order
ORDER BY qmgr, put_seq, message_id NULLS LAST, put_time, object_name, object_qmgr,
  dest_qmgr NULLS LAST, channel NULLS LAST
