-- question: Which cluster channels carry the most messages, and in which hour?
-- answers: One row per sending queue manager and channel, busiest first, with its peak hour (the
--   earliest, if tied) and its traffic in that hour. bytes and average_bytes count only messages
--   whose length is known. Sender channels outside clusters are not counted.
WITH numbered AS (
  SELECT
    qmgr,
    channel,
    dest_qmgr,
    hour,
    messages,
    sized,
    bytes,
    row_number() OVER (
      PARTITION BY qmgr, channel, dest_qmgr ORDER BY messages DESC, hour
    ) AS busiest
  FROM channel_load
)
SELECT
  qmgr,
  channel,
  dest_qmgr,
  CAST(sum(messages) AS BIGINT) AS messages,
  CAST(sum(bytes) AS BIGINT) AS bytes,
  sum(bytes) / CAST(nullif(sum(sized), 0) AS DOUBLE) AS average_bytes,
  max(CASE WHEN busiest = 1 THEN hour END) AS busiest_hour,
  max(CASE WHEN busiest = 1 THEN messages END) AS messages_in_it,
  max(CASE WHEN busiest = 1 THEN bytes END) AS bytes_in_it,
  w.whole_paths
FROM numbered
CROSS JOIN (SELECT coalesce(bool_and(whole_paths), true) AS whole_paths FROM hop_coverage) AS w
GROUP BY qmgr, channel, dest_qmgr, w.whole_paths
ORDER BY messages DESC, qmgr, channel, dest_qmgr
