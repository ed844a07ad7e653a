-- title: How many messages `clwl route` has followed to their end, hour by hour
-- row: a snapshot and an hour
-- column snapshot_id: Snapshot in effect at put_time
-- column hour: Start of the hour of put_time, in the lake's time zone
-- column messages: Routed messages, including failed puts; each copy of a publication counts
-- column not_followed: Messages whose later hops are missing, because they were routed with
--   --hops 0, reached the hop limit, or were rejected at a later hop
-- column whole_paths: True if not_followed is 0
WITH counted AS (
  -- The put counts as hop 0, which owes a row of hops for each message that has a route.
  SELECT
    snapshot_id,
    date_trunc('HOUR', put_time) AS hour,
    0 AS hop,
    {count} AS arrived,
    {count reason = 0} AS sent_on,
    0 AS cut_off
  FROM counted_outcomes
  GROUP BY snapshot_id, date_trunc('HOUR', put_time)
  UNION ALL
  SELECT
    snapshot_id,
    date_trunc('HOUR', put_time) AS hour,
    hop,
    {count hop > 1 OR reason = 0} AS arrived,
    {count ends IS NULL} AS sent_on,
    {count ends IN ('MORE_HOPS', 'LOOP') AND coalesce(disposition, '') <> 'looping'} AS cut_off
  FROM counted_hops
  GROUP BY snapshot_id, date_trunc('HOUR', put_time), hop
),
compared AS (
  SELECT
    snapshot_id,
    hour,
    CASE WHEN hop = 0 THEN arrived ELSE 0 END AS messages,
    cut_off + greatest(
      sent_on - coalesce(lead(arrived) OVER (PARTITION BY snapshot_id, hour ORDER BY hop), 0), 0
    ) AS missing
  FROM counted
)
SELECT
  snapshot_id,
  hour,
  CAST(sum(messages) AS BIGINT) AS messages,
  CAST(sum(missing) AS BIGINT) AS not_followed,
  sum(missing) = 0 AS whole_paths
FROM compared
GROUP BY snapshot_id, hour
