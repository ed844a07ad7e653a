-- title: Internal: the snapshots that routing uses, in time order
-- row: a valid snapshot that no other has replaced
-- column snapshot_id: Name of the snapshot
-- column valid_until: As in snapshot_history
-- column previous_id: As in snapshot_history
SELECT
  snapshot_id,
  lead(valid_from) OVER (ORDER BY valid_from, snapshot_id) AS valid_until,
  lag(snapshot_id) OVER (ORDER BY valid_from, snapshot_id) AS previous_id
FROM snapshots
WHERE status = 'VALID' AND valid_from IS NOT NULL AND snapshot_id NOT IN (
  SELECT r.replaces
  FROM snapshot_replacements AS r
  JOIN snapshots AS later ON later.snapshot_id = r.snapshot_id
  WHERE later.status = 'VALID'
)
