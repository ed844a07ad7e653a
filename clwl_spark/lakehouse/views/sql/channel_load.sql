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
WITH receivers AS (
  SELECT snapshot_id, channel, min(qmgr) AS qmgr
  FROM message_channels WHERE chltype IN ('RCVR', 'RQSTR')
  GROUP BY snapshot_id, channel HAVING count(*) = 1
),
senders AS (
  -- A hop names only the transmission queue. Of several channels, the running one serves it.
  SELECT
    c.snapshot_id, c.qmgr, c.xmitq, c.channel,
    coalesce(nullif(s.remote_qmgr, ''), r.qmgr) AS dest_qmgr,
    row_number() OVER (
      PARTITION BY c.snapshot_id, c.qmgr, c.xmitq
      ORDER BY CASE coalesce(s.status, 'INACTIVE')
        WHEN 'RUNNING' THEN 0 WHEN 'INACTIVE' THEN 1 ELSE 2 END, c.channel
    ) AS place
  FROM message_channels AS c
  LEFT JOIN message_channel_status AS s
    ON s.snapshot_id = c.snapshot_id AND s.qmgr = c.qmgr AND s.channel = c.channel
  LEFT JOIN receivers AS r ON r.snapshot_id = c.snapshot_id AND r.channel = c.channel
  WHERE c.chltype IN ('SDR', 'SVR')
),
counted AS (
  SELECT
    p.at_qmgr AS qmgr,
    CASE WHEN p.is_sent THEN coalesce(p.channel, s.channel, p.xmitq) END AS channel,
    coalesce(s.dest_qmgr, p.dest_qmgr) AS dest_qmgr, date_trunc('HOUR', n.put_time) AS hour,
    {count} AS messages, CAST(sum(sized) AS BIGINT) AS sized, CAST(sum(bytes) AS BIGINT) AS bytes,
    {count hop > 1} AS forwarded
  FROM current_paths AS p
  LEFT JOIN senders AS s
    ON s.snapshot_id = p.snapshot_id AND s.qmgr = p.at_qmgr AND s.xmitq = p.xmitq AND s.place = 1
      AND p.channel IS NULL
  JOIN final_counts AS n ON n.path_id = p.path_id
  WHERE p.is_choice AND p.reason = 0
  GROUP BY 1, 2, 3, 4
)
SELECT
  qmgr, channel, dest_qmgr, c.hour, messages, messages / CAST(routed AS DOUBLE) AS share, sized,
  bytes, h.whole_paths, forwarded, date_trunc('DAY', c.hour) AS day,
  CAST(date_trunc('DAY', c.hour) AS DATE) AS put_date
FROM (SELECT *, sum(messages) OVER (PARTITION BY qmgr, hour) AS routed FROM counted) AS c
JOIN (SELECT hour, bool_and(whole_paths) AS whole_paths FROM hop_coverage GROUP BY hour) AS h
  ON h.hour = c.hour
WHERE channel IS NOT NULL
