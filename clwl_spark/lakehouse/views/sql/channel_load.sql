-- title: Messages that each cluster or sender channel carries at any hop, hour by hour. Messages
--   that still wait are not counted, and late ones count in the hour of their put
-- row: a sending queue manager, channel, destination queue manager and hour
-- column qmgr: Sending queue manager
-- column channel: Channel, or the transmission queue if the snapshot lacks its sender channel
-- column dest_qmgr: Queue manager that the channel leads to
-- column hour: Start of the hour of put_time, in the lake's time zone
-- column messages: Messages over the channel
-- column share: Fraction of all messages that qmgr routed in that hour, including local ones
-- column sized: Messages whose length is known
-- column bytes: Sum of their msg_length; null = no length is known
-- column whole_paths: False if later hops are missing for messages of that hour (hop_coverage)
-- column forwarded: Messages that qmgr received from another queue manager and sent on, as a gateway
-- column day: Start of the day of put_time, in the lake's time zone
-- column put_date: Date of the puts in the lake's time zone, whatever the session's is
WITH put_rows AS (
  SELECT
    qmgr AS first_qmgr, put_seq, sized, bytes, 0 AS messages, 0 AS hop, qmgr, '' AS snapshot_id,
    CAST(NULL AS STRING) AS channel, CAST(NULL AS STRING) AS xmitq,
    CAST(NULL AS STRING) AS dest_qmgr, put_time, false AS is_sent
  FROM counted_lengths
  UNION ALL
  SELECT
    first_qmgr, put_seq, NULL, NULL, messages, hop, qmgr, snapshot_id,
    channel, CASE WHEN channel IS NULL THEN xmitq END, dest_qmgr, put_time, is_sent
  FROM counted_choices
  WHERE reason = 0
),
measured AS (
  -- A window instead of a join: a sort can spill to disk on every engine, and a hash join cannot.
  -- A message that was put twice counts with its greatest length.
  SELECT
    snapshot_id, qmgr, channel, xmitq, dest_qmgr, put_time, hop, is_sent,
    messages, max(sized) OVER one_put AS sized, max(bytes) OVER one_put AS bytes
  FROM put_rows
  WINDOW one_put AS (
    PARTITION BY first_qmgr ORDER BY put_seq RANGE BETWEEN CURRENT ROW AND CURRENT ROW
  )
),
counted AS (
  SELECT
    snapshot_id, qmgr, channel, xmitq, dest_qmgr, date_trunc('HOUR', put_time) AS hour, is_sent,
    {count} AS messages,
    {count hop > 1} AS forwarded,
    coalesce(sum(sized), 0) AS sized,
    sum(bytes) AS bytes
  FROM (
    SELECT * FROM measured
    UNION ALL
    SELECT
      snapshot_id, qmgr, channel, CASE WHEN channel IS NULL THEN xmitq END, dest_qmgr, put_time,
      hop, is_sent, messages, sized, bytes
    FROM held_sends
  ) AS corrected
  WHERE hop > 0
  GROUP BY 1, 2, 3, 4, 5, 6, 7
),
receivers AS (
  SELECT snapshot_id, channel, min(qmgr) AS qmgr
  FROM message_channels
  WHERE chltype IN ('RCVR', 'RQSTR')
  GROUP BY snapshot_id, channel
  HAVING count(*) = 1
),
senders AS (
  -- An outcome names only the transmission queue. Of several channels, the running one serves it.
  SELECT
    c.snapshot_id, c.qmgr, c.xmitq, c.channel,
    coalesce(nullif(s.remote_qmgr, ''), r.qmgr) AS dest_qmgr,
    row_number() OVER (
      PARTITION BY c.snapshot_id, c.qmgr, c.xmitq
      ORDER BY CASE coalesce(s.status, 'INACTIVE') WHEN 'RUNNING' THEN 0 WHEN 'INACTIVE' THEN 1 ELSE 2 END,
        c.channel
    ) AS place
  FROM message_channels AS c
  LEFT JOIN message_channel_status AS s
    ON s.snapshot_id = c.snapshot_id AND s.qmgr = c.qmgr AND s.channel = c.channel
  LEFT JOIN receivers AS r ON r.snapshot_id = c.snapshot_id AND r.channel = c.channel
  WHERE c.chltype IN ('SDR', 'SVR')
),
named AS (
  SELECT
    c.qmgr,
    coalesce(c.channel, s.channel, c.xmitq) AS channel,
    coalesce(s.dest_qmgr, c.dest_qmgr) AS dest_qmgr,
    c.hour, c.is_sent, c.messages, c.forwarded, c.sized, c.bytes,
    sum(c.messages) OVER (PARTITION BY c.qmgr, c.hour) AS routed
  FROM counted AS c
  LEFT JOIN (SELECT * FROM senders WHERE place = 1) AS s
    ON s.snapshot_id = c.snapshot_id AND s.qmgr = c.qmgr AND s.xmitq = c.xmitq
),
hours AS (SELECT hour, bool_and(whole_paths) AS whole_paths FROM hop_coverage GROUP BY hour)
SELECT
  n.qmgr,
  n.channel,
  n.dest_qmgr,
  n.hour,
  CAST(sum(n.messages) AS BIGINT) AS messages,
  sum(n.messages) / CAST(max(n.routed) AS DOUBLE) AS share,
  CAST(sum(n.sized) AS BIGINT) AS sized,
  CAST(sum(n.bytes) AS BIGINT) AS bytes,
  h.whole_paths,
  CAST(sum(n.forwarded) AS BIGINT) AS forwarded,
  date_trunc('DAY', n.hour) AS day,
  CAST(date_trunc('DAY', n.hour) AS DATE) AS put_date
FROM named AS n
LEFT JOIN hours AS h ON h.hour = n.hour
WHERE n.is_sent AND n.messages > 0 AND n.channel IS NOT NULL
GROUP BY n.qmgr, n.channel, n.dest_qmgr, n.hour, h.whole_paths
