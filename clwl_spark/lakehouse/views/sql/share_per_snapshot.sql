-- title: Where each object's messages went, snapshot by snapshot
-- row: an object, snapshot, hop and destination queue manager
-- column object_type: QUEUE or TOPIC
-- column object_name: Queue name or topic string
-- column object_qmgr: Object queue manager named by the put; blank = none
-- column snapshot_id: Snapshot in effect at put_time
-- column dest_qmgr: Destination queue manager
-- column messages: Routed messages, from all queue managers
-- column share: Fraction of the object's routed messages under that snapshot, at that hop
-- column hop: Hop number; 1 = the application's put, 2 and up = a gateway
-- column whole_paths: False if later hops are missing for messages of that snapshot (hop_coverage)
SELECT
  object_type, object_name, object_qmgr, c.snapshot_id, dest_qmgr, messages,
  CAST(messages AS DOUBLE) / sum(messages)
    OVER (PARTITION BY object_type, object_name, object_qmgr, c.snapshot_id, hop) AS share,
  hop, f.whole_paths
FROM (
  SELECT object_type, object_name, object_qmgr, snapshot_id, hop, dest_qmgr, {count} AS messages
  FROM predicted_hops WHERE is_choice AND reason = 0 GROUP BY 1, 2, 3, 4, 5, 6
) AS c
JOIN (
  SELECT snapshot_id, bool_and(whole_paths) AS whole_paths FROM hop_coverage GROUP BY snapshot_id
) AS f ON f.snapshot_id = c.snapshot_id
