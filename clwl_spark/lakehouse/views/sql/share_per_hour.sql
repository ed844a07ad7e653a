-- title: Where each object's messages went, hour by hour
-- row: an object, hour, hop, destination queue manager and channel
-- column object_type: QUEUE or TOPIC
-- column object_name: Queue name or topic string
-- column object_qmgr: Object queue manager named by the put; blank = none
-- column hour: Start of the hour of put_time, in the lake's time zone
-- column dest_qmgr: Destination queue manager
-- column channel: Channel used; null = delivered locally, or sent to a transmission queue named in
--   a definition
-- column messages: Routed messages, from all queue managers
-- column share: Fraction of the object's routed messages in that hour, at that hop
-- column hop: Hop number; 1 = the application's put, 2 and up = a gateway
-- column whole_paths: False if later hops are missing for messages of that hour (hop_coverage)
SELECT
  object_type, object_name, object_qmgr, c.hour, dest_qmgr, channel, messages,
  CAST(messages AS DOUBLE)
    / sum(messages) OVER (PARTITION BY object_type, object_name, object_qmgr, c.hour, hop) AS share,
  hop, h.whole_paths
FROM (
  SELECT object_type, object_name, object_qmgr, hour, hop, dest_qmgr, channel, {count} AS messages
  FROM predicted_hops WHERE is_choice AND reason = 0 GROUP BY 1, 2, 3, 4, 5, 6, 7
) AS c
JOIN (SELECT hour, bool_and(whole_paths) AS whole_paths FROM hop_coverage GROUP BY hour) AS h
  ON h.hour = c.hour
