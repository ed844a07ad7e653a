-- question: Which messages were routed to a channel that is down?
-- answers: Channels that messages were routed to while their status on the sending queue manager
--   was RETRYING or worse. The messages wait on xmitq. MQ applies rank before channel status; `clwl
--   explain` shows whether rank eliminated the other routes. This covers cluster channels;
--   `clwl ask failures` covers every kind of channel.
SELECT
  o.snapshot_id,
  o.qmgr,
  o.channel,
  s.status,
  o.dest_qmgr,
  o.xmitq,
  {count} AS messages,
  {count o.bound} AS bound,
  min(o.put_time) AS first_put,
  max(o.last_put) AS last_put,
  w.whole_paths
FROM counted_choices AS o
JOIN channel_status AS s ON s.snapshot_id = o.snapshot_id AND s.qmgr = o.qmgr
  AND s.channel = o.channel AND s.remote_qmgr = o.dest_qmgr AND s.chltype = 'CLUSSDR'
CROSS JOIN (SELECT coalesce(bool_and(whole_paths), true) AS whole_paths FROM hop_coverage) AS w
WHERE o.reason = 0 AND s.status IN ('RETRYING', 'REQUESTING', 'PAUSED', 'STOPPED', 'SWITCHING')
GROUP BY o.snapshot_id, o.qmgr, o.channel, s.status, o.dest_qmgr, o.xmitq, w.whole_paths
ORDER BY messages DESC, o.snapshot_id, o.qmgr, o.channel, o.dest_qmgr, o.xmitq NULLS LAST
