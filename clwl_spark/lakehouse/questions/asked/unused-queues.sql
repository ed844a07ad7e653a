-- question: Which cluster queues received no messages?
-- answers: Cluster queues in the period's last snapshot that no message was routed to, with their
--   number of hosts. SYSTEM queues and queue manager aliases are omitted. Either nothing puts to
--   them, or `clwl ask idle-hosts` shows why their hosts were skipped. Without `clwl route --hops`,
--   a queue behind another queue manager's alias is listed even if it receives messages.
WITH newest AS (
  SELECT snapshot_id
  FROM (SELECT *, CAST(NULL AS TIMESTAMP) AS valid_until FROM snapshots) AS s
  WHERE status = 'VALID' AND valid_from IS NOT NULL AND TRUE /* time: valid_from, valid_until */
    AND snapshot_id NOT IN (SELECT replaces FROM snapshot_replacements AS r JOIN snapshots AS s
      ON s.snapshot_id = r.snapshot_id WHERE s.status = 'VALID')
  ORDER BY valid_from DESC, snapshot_id DESC
  LIMIT 1
),
hosted AS (
  SELECT q.queue, q.cluster, count(DISTINCT q.qmgr) AS hosts,
    count(DISTINCT CASE WHEN q.put_enabled = false THEN q.qmgr END) AS put_disabled
  FROM queues AS q
  JOIN newest AS n ON n.snapshot_id = q.snapshot_id
  WHERE q.cluster <> '' AND q.queue NOT LIKE 'SYSTEM.%'
    AND NOT (coalesce(q.qtype, 'QLOCAL') = 'QREMOTE' AND coalesce(q.rname, '') = '')
  GROUP BY q.queue, q.cluster
),
routed AS (
  -- Exclude topics, which can have the same name as a queue.
  SELECT DISTINCT object_name, dest_object
  FROM predicted_hops
  WHERE reason = 0 AND object_type = 'QUEUE'
),
used AS (
  SELECT object_name AS queue FROM routed
  UNION
  SELECT dest_object AS queue FROM routed
  UNION
  -- No hop names the queue of a subscription, or a dead-letter queue.
  SELECT final_queue AS queue FROM traffic
)
SELECT h.queue, h.cluster, h.hosts, h.put_disabled, w.whole_paths
FROM hosted AS h
LEFT JOIN used AS u ON u.queue = h.queue
CROSS JOIN (SELECT coalesce(bool_and(whole_paths), true) AS whole_paths FROM hop_coverage) AS w
WHERE u.queue IS NULL
ORDER BY h.queue, h.cluster
