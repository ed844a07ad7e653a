-- question: How were each object's messages distributed, hour by hour?
-- answers: One row per object, hour, hop and channel, in time order. share is the fraction of the
--   object's routed messages in that hour at that hop. points is the change, in percentage points,
--   since the last hour in which the channel carried messages for the object.
WITH compared AS (
  SELECT
    *,
    100 * (
      share - lag(share) OVER (
        PARTITION BY object_type, object_name, object_qmgr, hop, dest_qmgr, channel ORDER BY hour
      )
    ) AS points
  FROM share_per_hour
  WHERE TRUE /* object: object_name */
)
SELECT object_name, object_qmgr, hour, dest_qmgr, channel, messages, share, points, hop, whole_paths
FROM compared
ORDER BY object_name, object_qmgr, object_type, hour, hop, dest_qmgr, channel NULLS LAST
