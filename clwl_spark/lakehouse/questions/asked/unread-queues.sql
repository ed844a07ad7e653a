-- question: Which queues receive messages that nothing reads?
-- answers: One row per queue instance that had no reader when messages reached it. If
--   last_read_put is later than last_put, a later snapshot no longer shows the problem. Apart from
--   GET(DISABLED), a missing reader is only detected in snapshots with DISPLAY QSTATUS output.
SELECT
  final_qmgr AS qmgr,
  final_queue AS queue,
  {messages disposition = 'no_reader'} AS unread,
  min(CASE WHEN disposition = 'no_reader' THEN cause END) AS cause,
  min(CASE WHEN disposition = 'no_reader' THEN first_put END) AS first_put,
  max(CASE WHEN disposition = 'no_reader' THEN last_put END) AS last_put,
  max(CASE WHEN disposition = 'delivered' THEN last_put END) AS last_read_put,
  bool_or(is_expected) AS is_expected
FROM dispositions_per_hour
GROUP BY final_qmgr, final_queue
HAVING bool_or(disposition = 'no_reader')
ORDER BY 3 DESC, 1, 2
