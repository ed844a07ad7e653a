-- title: How many messages `clwl route` has followed to their end, hour by hour
-- row: a snapshot and an hour
-- column snapshot_id: Snapshot in effect at put_time
-- column hour: Start of the hour of put_time, in the lake's time zone
-- column messages: Routed messages, including failed puts; each copy of a publication counts
-- column not_followed: Messages whose later hops are missing, because they were routed with
--   --hops 0 or reached the hop limit
-- column whole_paths: True if not_followed is 0
SELECT
  snapshot_id, hour, {count hop = 1} AS messages, {count is_open} AS not_followed,
  NOT bool_or(is_open) AS whole_paths
FROM predicted_hops
GROUP BY snapshot_id, hour
