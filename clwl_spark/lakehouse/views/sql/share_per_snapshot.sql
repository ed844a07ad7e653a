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
WITH counted AS (
  SELECT object_type, object_name, object_qmgr, snapshot_id, hop, dest_qmgr, {count} AS messages
  FROM counted_choices
  WHERE reason = 0
  GROUP BY object_type, object_name, object_qmgr, snapshot_id, hop, dest_qmgr
),
followed AS (
  SELECT snapshot_id, bool_and(whole_paths) AS whole_paths FROM hop_coverage GROUP BY snapshot_id
)
SELECT
  object_type,
  object_name,
  object_qmgr,
  c.snapshot_id,
  dest_qmgr,
  messages,
  messages / CAST(
    sum(messages) OVER (
      PARTITION BY object_type, object_name, object_qmgr, c.snapshot_id, hop
    ) AS DOUBLE
  ) AS share,
  hop,
  f.whole_paths
FROM counted AS c
LEFT JOIN followed AS f ON f.snapshot_id = c.snapshot_id
