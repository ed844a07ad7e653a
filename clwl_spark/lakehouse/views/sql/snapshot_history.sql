-- title: Snapshots in time order, with the traffic routed under each
-- row: a snapshot
-- column snapshot_id: Name of the snapshot
-- column status: VALID = used for routing; QUARANTINED = failed a gate
-- column valid_from: When the snapshot takes effect
-- column valid_until: When the next valid snapshot takes effect; null = still in effect, or not
--   valid
-- column previous_id: The valid snapshot before it; null = none, or not valid
-- column messages: Messages routed under it; each subscriber's copy of a publication counts
-- column failed: Messages that do not arrive (is_harm in final_dispositions)
-- column failed_share: failed / messages; null = no messages
-- column resets: Queue managers whose balancing history was reset when it took effect
-- column first_put: put_time of the first message under it
-- column last_put: put_time of the last message under it
-- column whole_paths: False if later hops are missing for messages of that snapshot (hop_coverage)
-- column waiting: Those among failed that still wait, and so can arrive later
WITH resets AS (
  -- Count only pairs that are still consecutive: a snapshot may have been added between them.
  SELECT r.snapshot_id, count(*) AS resets
  FROM snapshot_resets AS r
  JOIN snapshot_periods AS v ON v.snapshot_id = r.snapshot_id AND v.previous_id = r.previous_id
  WHERE r.is_reset GROUP BY r.snapshot_id
),
counted AS (
  SELECT
    snapshot_id, min(first_put) AS first_put, max(last_put) AS last_put,
    {messages true} AS messages,
    {messages is_harm} AS failed,
    {messages disposition = 'waiting'} AS waiting
  FROM traffic GROUP BY snapshot_id
)
SELECT
  s.snapshot_id, s.status, s.valid_from, v.valid_until, v.previous_id,
  coalesce(t.messages, 0) AS messages,
  coalesce(t.failed, 0) AS failed, t.failed / CAST(nullif(t.messages, 0) AS DOUBLE) AS failed_share,
  coalesce(r.resets, 0) AS resets, t.first_put, t.last_put, f.snapshot_id IS NULL AS whole_paths,
  coalesce(t.waiting, 0) AS waiting
FROM snapshots AS s
LEFT JOIN snapshot_periods AS v ON v.snapshot_id = s.snapshot_id
LEFT JOIN resets AS r ON r.snapshot_id = s.snapshot_id
LEFT JOIN counted AS t ON t.snapshot_id = s.snapshot_id
LEFT JOIN (SELECT DISTINCT snapshot_id FROM hop_coverage WHERE NOT whole_paths) AS f
  ON f.snapshot_id = s.snapshot_id
