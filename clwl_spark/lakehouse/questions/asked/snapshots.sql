-- question: When was each snapshot in effect, and did its failure rate change?
-- answers: One row per snapshot, in time order. points is the change in failed_share from the
--   previous valid snapshot, in percentage points. resets counts the queue managers whose balancing
--   history was reset. failed counts the messages that do not arrive, including those that are
--   still waiting.
SELECT
  s.snapshot_id,
  s.status,
  s.valid_from,
  s.valid_until,
  s.messages,
  s.failed,
  s.failed_share,
  100 * (s.failed_share - b.failed_share) AS points,
  s.resets,
  s.whole_paths,
  s.waiting
FROM snapshot_history AS s
LEFT JOIN snapshot_history AS b ON b.snapshot_id = s.previous_id
WHERE TRUE /* time: s.valid_from, s.valid_until */
ORDER BY s.valid_from NULLS LAST, s.snapshot_id
