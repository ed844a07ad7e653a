-- title: The outages that held messages up. Channels that retry one queue manager are one outage
-- row: an outage
-- column outage: As in waits
-- column cause: Kind of root cause, such as CHANNEL_DOWN
-- column started_at: First snapshot, event or waiting message that shows it
-- column ended_at: First snapshot or event that shows its end; null = none does
-- column channels: Number of channels that messages waited for, counted on each sender
-- column peak_backlog: Most messages that waited at one time
-- column longest_delay_seconds: Longest wait that has ended; null = none has
-- column sent: Messages that crossed their channel after the wait
-- column moved: Messages that were reallocated
-- column waiting: Messages that still wait
-- column failed: Messages that block the channel, found the queue full, or failed after the wait
-- column would_fill_at: When a transmission queue would have refused the first put. It is null unless
--   the backlog exceeds MAXDEPTH and nothing shows that the outage lasted that long
-- column no_other_route: Why its messages took no other route: the three most common reasons in waits
WITH totals AS (
  SELECT
    outage, outage_start, min(cause) AS cause,
    CASE WHEN count(recovered_at) = count(*) THEN max(recovered_at) END AS ended_at,
    count(DISTINCT concat(at_qmgr, ' ', channel)) AS channels,
    max({seconds left_at - first_at}) AS longest_delay_seconds,
    {count result = 'sent'} AS sent,
    {count result = 'moved'} AS moved,
    {count result = 'waiting'} AS waiting,
    {count fails} AS failed,
    min(CASE WHEN is_over_limit THEN first_at END) AS would_fill_at
  FROM waits
  GROUP BY outage, outage_start
),
ranked_reasons AS (
  SELECT
    outage, outage_start, no_other_route || '.' AS sentence,
    row_number() OVER (
      PARTITION BY outage, outage_start ORDER BY sum(messages) DESC, no_other_route
    ) AS place
  FROM waits
  WHERE no_other_route IS NOT NULL
  GROUP BY outage, outage_start, no_other_route
),
reasons AS (
  SELECT
    outage, outage_start,
    concat_ws(' ',
      max(CASE WHEN place = 1 THEN sentence END),
      max(CASE WHEN place = 2 THEN sentence END),
      max(CASE WHEN place = 3 THEN sentence END),
      CASE WHEN count(*) > 3 THEN 'The view waits has the other reasons.' END
    ) AS no_other_route
  FROM ranked_reasons
  GROUP BY outage, outage_start
),
peaks AS (SELECT outage, outage_start, max(backlog) AS backlog FROM backlogs GROUP BY 1, 2)
SELECT
  t.outage, t.cause, t.outage_start AS started_at, t.ended_at, t.channels,
  coalesce(p.backlog, 0) AS peak_backlog, t.longest_delay_seconds, t.sent, t.moved, t.waiting,
  t.failed, t.would_fill_at, r.no_other_route
FROM totals AS t
LEFT JOIN peaks AS p ON p.outage = t.outage AND p.outage_start = t.outage_start
LEFT JOIN reasons AS r ON r.outage = t.outage AND r.outage_start = t.outage_start
