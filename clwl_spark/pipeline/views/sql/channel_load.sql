-- title: Traffic on each cluster channel at any hop, hour by hour. Sender channels are not counted;
--   hop_outcomes has their transmission queues
-- row: a sending queue manager, channel, destination queue manager and hour
-- column qmgr: Sending queue manager
-- column channel: Channel
-- column dest_qmgr: Queue manager that the channel leads to
-- column hour: Start of the hour of put_time, UTC
-- column messages: Messages over the channel
-- column share: Fraction of all messages that qmgr routed in that hour, including local ones
-- column sized: Messages whose length is known
-- column bytes: Sum of their msg_length; null = no length is known
-- column whole_paths: False if later hops are missing for messages of that hour (hop_coverage)
WITH put_rows AS (
  SELECT
    qmgr AS first_qmgr,
    put_seq,
    msg_length,
    FALSE AS is_outcome,
    qmgr,
    CAST(NULL AS STRING) AS channel,
    CAST(NULL AS STRING) AS dest_qmgr,
    put_time
  FROM messages
  WHERE msg_length IS NOT NULL
  UNION ALL
  SELECT first_qmgr, put_seq, NULL, TRUE, qmgr, channel, dest_qmgr, put_time
  FROM hop_outcomes
  WHERE reason = 0
),
measured AS (
  -- A window instead of a join: a sort can spill to disk on every engine, and a hash join cannot.
  -- A message that was put twice counts with its greatest length.
  SELECT
    qmgr,
    channel,
    dest_qmgr,
    put_time,
    is_outcome,
    max(msg_length) OVER (
      PARTITION BY first_qmgr ORDER BY put_seq RANGE BETWEEN CURRENT ROW AND CURRENT ROW
    ) AS msg_length
  FROM put_rows
),
counted AS (
  SELECT
    qmgr,
    channel,
    dest_qmgr,
    date_trunc('HOUR', put_time) AS hour,
    count(*) AS messages,
    count(msg_length) AS sized,
    CAST(sum(CAST(msg_length AS BIGINT)) AS BIGINT) AS bytes
  FROM measured
  WHERE is_outcome
  GROUP BY qmgr, channel, dest_qmgr, date_trunc('HOUR', put_time)
),
shared AS (
  SELECT
    qmgr,
    channel,
    dest_qmgr,
    hour,
    messages,
    messages / CAST(sum(messages) OVER (PARTITION BY qmgr, hour) AS DOUBLE) AS share,
    sized,
    bytes
  FROM counted
),
hours AS (SELECT hour, bool_and(whole_paths) AS whole_paths FROM hop_coverage GROUP BY hour)
SELECT s.*, h.whole_paths
FROM shared AS s
LEFT JOIN hours AS h ON h.hour = s.hour
WHERE s.channel IS NOT NULL
