-- question: Which channels and gateways carry the most messages, and in which hour?
-- answers: One row per sending queue manager and channel, busiest first, with its peak hour (the
--   earliest, if tied) and its traffic in that hour. bytes and average_bytes count only messages
--   whose length is known. forwarded counts those that came from another queue manager, and
--   gateway_total is their sum over all of the sender's channels.
WITH numbered AS (
  SELECT
    qmgr,
    channel,
    dest_qmgr,
    hour,
    messages,
    sized,
    bytes,
    forwarded,
    sum(forwarded) OVER (PARTITION BY qmgr) AS gateway_total,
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
  w.whole_paths,
  CAST(sum(forwarded) AS BIGINT) AS forwarded,
  CAST(max(gateway_total) AS BIGINT) AS gateway_total
FROM numbered
CROSS JOIN (SELECT coalesce(bool_and(whole_paths), true) AS whole_paths FROM hop_coverage) AS w
GROUP BY qmgr, channel, dest_qmgr, w.whole_paths
ORDER BY messages DESC, qmgr, channel, dest_qmgr
