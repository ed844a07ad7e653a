-- question: How far do the balancing counters of a queue manager's channels differ?
-- answers: The balancing history after the last batch. Among channels of weight 50, the lowest
--   dest_seq_number is chosen next; with other weights, dest_seq_factor decides. behind is the gap
--   to the queue manager's highest dest_seq_number: the larger it is, the longer the channel has
--   gone unused. messages counts the period's messages for which the channel was chosen. After
--   `clwl route --hops`, both include the messages that a gateway forwards.
WITH carried AS (
  SELECT at_qmgr AS qmgr, dest_qmgr, channel, {count} AS messages
  FROM predicted_hops
  WHERE is_choice AND reason = 0
  GROUP BY at_qmgr, dest_qmgr, channel
)
SELECT
  b.qmgr,
  b.channel,
  b.dest_qmgr,
  b.dest_seq_number,
  b.dest_seq_factor,
  max(b.dest_seq_number) OVER (PARTITION BY b.qmgr) - b.dest_seq_number AS behind,
  coalesce(c.messages, 0) AS messages
FROM balance_history AS b
LEFT JOIN carried AS c ON c.qmgr = b.qmgr AND c.dest_qmgr = b.dest_qmgr
  AND c.channel = b.channel
ORDER BY b.qmgr, behind DESC, b.channel, b.dest_qmgr
