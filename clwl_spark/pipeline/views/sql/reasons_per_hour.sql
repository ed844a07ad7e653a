-- title: Reason codes of puts, hour by hour
-- row: a putting queue manager, object, hour, hop and reason code, including 0
-- column qmgr: Queue manager where the message is put
-- column object_type: QUEUE or TOPIC
-- column object_name: Queue name or topic string
-- column object_qmgr: Object queue manager named by the put; blank = none
-- column hour: Start of the hour of put_time, UTC
-- column reason: MQ reason code (MQRC) of the put; 0 = success
-- column reason_name: Name of the reason code; null = routing never returns this code
-- column messages: Messages with this reason code
-- column share: Fraction of the queue manager's messages to the object in that hour
-- column first_put: Earliest put_time
-- column last_put: Latest put_time
-- column hop: Hop number; 1 = the application's put, 2 and up = a gateway (see hop_outcomes)
-- column whole_paths: False if later hops are missing for messages of that hour (hop_coverage)
WITH results AS (
  SELECT qmgr, object_type, object_name, object_qmgr, put_time, hop, reason, messages, last_put
  FROM counted_choices
  WHERE reason = final_reason
  UNION ALL
  -- These puts have a route, and then fail: on a full queue, for example.
  SELECT at_qmgr, object_type, object_name, object_qmgr, put_time, hop, final_reason, messages,
    last_put
  FROM counted_hops
  WHERE reason = 0 AND final_reason <> 0 AND final_qmgr = at_qmgr
),
counted AS (
  SELECT
    qmgr,
    object_type,
    object_name,
    object_qmgr,
    date_trunc('HOUR', put_time) AS hour,
    hop,
    reason,
    {count} AS messages,
    min(put_time) AS first_put,
    max(last_put) AS last_put
  FROM results
  GROUP BY qmgr, object_type, object_name, object_qmgr, date_trunc('HOUR', put_time), hop, reason
),
hours AS (SELECT hour, bool_and(whole_paths) AS whole_paths FROM hop_coverage GROUP BY hour)
SELECT
  c.qmgr,
  c.object_type,
  c.object_name,
  c.object_qmgr,
  c.hour,
  c.reason,
  n.reason_name,
  c.messages,
  c.messages / CAST(
    sum(c.messages) OVER (
      PARTITION BY c.qmgr, c.object_type, c.object_name, c.object_qmgr, c.hour, c.hop
    ) AS DOUBLE
  ) AS share,
  c.first_put,
  c.last_put,
  c.hop,
  h.whole_paths
FROM counted AS c
LEFT JOIN reason_names AS n ON n.reason = c.reason
LEFT JOIN hours AS h ON h.hour = c.hour
