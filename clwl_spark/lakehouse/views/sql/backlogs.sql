-- title: How the backlog of each outage grows and drains. It has only the messages in the lake
-- row: an outage, and a time at which its backlog has changed
-- column outage: As in waits
-- column outage_start: As in waits
-- column changed_at: The time. Growth is summed over up to ten minutes
-- column backlog: Messages that wait after that time
WITH changes AS (
  SELECT outage, outage_start, last_at AS changed_at, messages
  FROM waits
  WHERE result IN ('waiting', 'sent', 'moved')
  UNION ALL
  SELECT outage, outage_start, left_at, -messages FROM waits WHERE left_at IS NOT NULL
),
summed AS (
  SELECT outage, outage_start, changed_at, {count} AS messages
  FROM changes
  GROUP BY outage, outage_start, changed_at
)
SELECT
  outage, outage_start, changed_at,
  CAST(sum(messages) OVER (
    PARTITION BY outage, outage_start ORDER BY changed_at ROWS UNBOUNDED PRECEDING
  ) AS BIGINT) AS backlog
FROM summed
