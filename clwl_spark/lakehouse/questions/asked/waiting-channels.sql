-- question: Which messages are still waiting for a channel?
-- answers: One row per snapshot of the puts and channel, on any hop. stay_reason shows why MQ does not
--   reallocate most of them. MQ applies rank before channel status; `clwl explain` shows whether rank
--   eliminated the other routes. `clwl ask outages` also has the waits that have ended. Without
--   `clwl route --hops`, this lists the puts to cluster channels that were down at the time.
WITH unfollowed AS (
  SELECT snapshot_id, qmgr, channel, dest_qmgr, xmitq, bound, put_time, last_put, messages
  FROM counted_outcomes
  UNION ALL
  SELECT snapshot_id, qmgr, channel, dest_qmgr, xmitq, bound, put_time, last_put, -messages
  FROM counted_hops
  WHERE hop = 1
  UNION ALL
  -- A killed run leaves waits that nothing has followed yet. A message that was followed has a
  -- held path, even if MQ's records show that it did not wait.
  SELECT
    h.snapshot_id, h.at_qmgr, h.channel, h.dest_qmgr, h.xmitq, h.bound, h.put_time, h.last_put,
    h.messages
  FROM (SELECT DISTINCT snapshot_id FROM held_paths) AS w
  RIGHT JOIN counted_hops AS h ON h.snapshot_id = w.snapshot_id
  WHERE h.disposition = 'waiting' AND w.snapshot_id IS NULL
),
by_reason AS (
  SELECT
    snapshot_id, at_qmgr AS qmgr, channel, status, dest_qmgr, xmitq, stay_reason,
    {count} AS messages, {count bound} AS bound,
    min(first_put) AS first_put, max(last_put) AS last_put
  FROM waits
  WHERE result = 'waiting'
  GROUP BY 1, 2, 3, 4, 5, 6, 7
  UNION ALL
  SELECT
    o.snapshot_id, o.qmgr, o.channel, s.status, o.dest_qmgr, o.xmitq, '' AS stay_reason,
    {count} AS messages, {count o.bound} AS bound,
    min(o.put_time) AS first_put, max(o.last_put) AS last_put
  FROM unfollowed AS o
  JOIN channel_status AS s ON s.snapshot_id = o.snapshot_id AND s.qmgr = o.qmgr
    AND s.channel = o.channel AND s.remote_qmgr = o.dest_qmgr AND s.chltype = 'CLUSSDR'
  WHERE s.status IN ('RETRYING', 'REQUESTING', 'PAUSED', 'STOPPED', 'SWITCHING')
  GROUP BY 1, 2, 3, 4, 5, 6
),
ranked AS (
  SELECT *, row_number() OVER (ORDER BY messages DESC, stay_reason) AS place
  FROM by_reason
  WHERE messages > 0
)
SELECT
  snapshot_id, qmgr, channel, status, dest_qmgr, xmitq,
  {count} AS messages,
  CAST(sum(bound) AS BIGINT) AS bound,
  min(first_put) AS first_put,
  max(last_put) AS last_put,
  w.whole_paths,
  min_by(stay_reason, place) AS stay_reason
FROM ranked
CROSS JOIN (SELECT coalesce(bool_and(whole_paths), true) AS whole_paths FROM hop_coverage) AS w
GROUP BY snapshot_id, qmgr, channel, status, dest_qmgr, xmitq, w.whole_paths
ORDER BY messages DESC, snapshot_id, qmgr, channel, dest_qmgr, xmitq NULLS LAST
