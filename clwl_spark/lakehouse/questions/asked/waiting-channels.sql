-- question: Which messages are still waiting for a channel?
-- answers: One row per snapshot of the puts and channel, on any hop. stay_reason shows why MQ does not
--   reallocate most of them. MQ applies rank before channel status; `clwl explain` shows whether rank
--   eliminated the other routes. `clwl ask outages` also has the waits that have ended. Without
--   `clwl route --hops`, this lists the puts to cluster channels that were down at the time.
WITH by_reason AS (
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
    min(o.first_put) AS first_put, max(o.last_put) AS last_put
  FROM predicted_hops AS o
  JOIN channel_status AS s ON s.snapshot_id = o.snapshot_id AND s.qmgr = o.qmgr
    AND s.channel = o.channel AND s.remote_qmgr = o.dest_qmgr AND s.chltype = 'CLUSSDR'
  WHERE o.ends = 'NOT_FOLLOWED'
    AND s.status IN ('RETRYING', 'REQUESTING', 'PAUSED', 'STOPPED', 'SWITCHING')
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
