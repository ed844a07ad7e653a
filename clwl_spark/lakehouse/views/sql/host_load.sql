-- title: Messages that each host of a queue gets, hour by hour, also through gateways. It reads the
--   same counts as traffic. Messages that fail or still wait are not counted, and late ones count
--   in the hour of their put
-- row: an hour in which a queue had puts, and one of its hosts
-- column hour: Start of the hour of put_time, in the lake's time zone
-- column put_date: Date of the puts in the lake's time zone, whatever the session's is
-- column queue: Local queue that gets the messages, after any alias is resolved
-- column host: Queue manager that has the queue
-- column messages: Messages put to the queue on that host; 0 = the host was idle
WITH ended AS (
  SELECT
    date_trunc('HOUR', first_put) AS hour, snapshot_id, object_name, final_queue, final_qmgr,
    disposition IN ('delivered', 'no_reader') AS is_put, messages
  FROM traffic
),
queue_hours AS (
  SELECT
    hour, snapshot_id, final_qmgr, is_put,
    -- Messages that do not arrive leave the hosts of the name that they were put to idle.
    CASE WHEN is_put THEN coalesce(final_queue, '') ELSE object_name END AS queue,
    sum(messages) AS messages
  FROM ended
  GROUP BY 1, 2, 3, 4, 5
),
defined AS (SELECT DISTINCT snapshot_id, queue, qmgr FROM queues WHERE qtype = 'QLOCAL'),
numbered AS (
  SELECT
    s.snapshot_id, d.snapshot_id AS defining_id,
    count(d.snapshot_id) OVER (ORDER BY s.valid_from, s.snapshot_id) AS era
  FROM snapshots AS s
  LEFT JOIN (SELECT DISTINCT snapshot_id FROM defined) AS d ON d.snapshot_id = s.snapshot_id
  WHERE s.status = 'VALID'
),
instances AS (
  -- A catalog has no queues for a snapshot that is stored as changes, so the last whole one serves.
  SELECT n.snapshot_id, d.queue, d.qmgr
  FROM (
    SELECT snapshot_id, max(defining_id) OVER (PARTITION BY era) AS defining_id FROM numbered
  ) AS n
  JOIN defined AS d ON d.snapshot_id = n.defining_id
),
with_idle AS (
  SELECT hour, queue, final_qmgr AS host, messages FROM queue_hours WHERE is_put
  UNION ALL
  SELECT h.hour, h.queue, i.qmgr AS host, 0e0 AS messages
  FROM (SELECT DISTINCT hour, snapshot_id, queue FROM queue_hours) AS h
  JOIN instances AS i ON i.snapshot_id = h.snapshot_id AND i.queue = h.queue
)
SELECT
  hour,
  CAST(date_trunc('DAY', hour) AS DATE) AS put_date,
  queue,
  host,
  CAST(round(sum(messages)) AS BIGINT) AS messages
FROM with_idle
GROUP BY hour, queue, host
