-- title: Internal: the periods that no snapshot covers, because theirs is quarantined
-- row: a quarantined capture that no valid one replaces
-- column snapshot_id: Name of the snapshot
-- column since: Its valid_from
-- column until: That of the next capture; null = there is none
WITH starts AS (
  SELECT
    valid_from,
    max(CASE WHEN status = 'QUARANTINED' THEN snapshot_id END) AS snapshot_id,
    bool_or(status = 'VALID') AS has_valid
  FROM snapshots
  -- A snapshot that is stored as changes continues an earlier capture.
  WHERE valid_from IS NOT NULL AND changed_tables IS NULL AND NOT coalesce(being_written, false)
  GROUP BY valid_from
)
SELECT snapshot_id, since, until
FROM (
  SELECT
    snapshot_id, has_valid, valid_from AS since, lead(valid_from) OVER (ORDER BY valid_from) AS until
  FROM starts
) AS s
WHERE snapshot_id IS NOT NULL AND NOT has_valid
