-- question: Why did each host get its share of a queue's messages?
-- answers: One row per queue, choosing queue manager, stretch of time and host. A new stretch begins
--   whenever the choice changes, and `change` says how. For a forwarded put, the gateway chooses.
--   An empty host stands for the puts that failed on `qmgr`. The view host_shares has more columns.
SELECT
  object_name, object_qmgr, qmgr, starts_at, host, messages,
  CAST(round(arrived) AS BIGINT) AS arrived, CAST(round(waiting + failed) AS BIGINT) AS not_arrived,
  share, expected_share, reason, CASE WHEN has_changed THEN change END AS change
FROM host_shares
WHERE TRUE /* object: object_name */ OR TRUE /* object: queue */
ORDER BY object_name, object_qmgr, object_type, hop, qmgr, via, at_object_name, at_object_qmgr,
  starts_at, snapshot_id, host NULLS LAST
