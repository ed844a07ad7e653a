-- title: Internal: hop_endings, and each row again for the puts of a quarantined snapshot's period.
--   They were routed with an older snapshot, so their end is unknown
-- row: a way in which a row of hops ends
-- column ending_id: As in hop_endings
-- column is_quarantined: True if the row is for the puts of such a period
-- column subscription: As in hop_endings
-- column copies: As in hop_endings
-- column is_expected: As in hop_endings
-- column disposition: As in hop_endings
-- column final_qmgr: As in hop_endings
-- column final_queue: As in hop_endings
-- column final_reason: As in hop_endings
-- column cause: As in hop_endings
-- column cause_object: As in hop_endings
-- column cause_qmgr: As in hop_endings
-- column detail: As in hop_endings
-- column fix: As in hop_endings
SELECT
  e.ending_id, v.is_quarantined, e.subscription, e.copies, e.is_expected,
  CASE WHEN v.is_quarantined THEN 'unknown' ELSE e.disposition END AS disposition,
  CASE WHEN v.is_quarantined THEN '' ELSE e.final_qmgr END AS final_qmgr,
  CASE WHEN v.is_quarantined THEN '' ELSE e.final_queue END AS final_queue,
  CASE WHEN v.is_quarantined THEN 0 ELSE e.final_reason END AS final_reason,
  -- These two causes show that a path was cut off, and may have been continued since.
  CASE
    WHEN v.is_quarantined AND coalesce(e.cause, '') NOT IN ('HOP_LIMIT', 'LOOP') THEN 'QUARANTINED'
    ELSE e.cause
  END AS cause,
  CASE WHEN v.is_quarantined THEN '' ELSE e.cause_object END AS cause_object,
  CASE WHEN v.is_quarantined THEN '' ELSE e.cause_qmgr END AS cause_qmgr,
  CASE WHEN v.is_quarantined THEN 'their snapshot is quarantined' ELSE e.detail END AS detail,
  CASE WHEN v.is_quarantined THEN 'Correct the snapshot' ELSE e.fix END AS fix
FROM hop_endings AS e
CROSS JOIN (VALUES (false), (true)) AS v (is_quarantined)
