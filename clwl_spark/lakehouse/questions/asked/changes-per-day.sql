-- question: How many configuration changes were made each day?
-- answers: One row per day with changes. snapshots counts the valid snapshots that took
--   effect. created, changed and deleted count the objects in configuration events.
WITH told AS (
  SELECT date_trunc('DAY', valid_from) AS day, 'SNAPSHOT' AS change
  FROM snapshots
  WHERE status = 'VALID' AND valid_from IS NOT NULL AND TRUE /* time: valid_from */
  UNION ALL
  SELECT date_trunc('DAY', e.at) AS day, e.change
  FROM config_events AS e
  WHERE TRUE /* time: e.at */
)
SELECT
  day,
  count(*) FILTER (WHERE change = 'SNAPSHOT') AS snapshots,
  count(*) FILTER (WHERE change = 'CREATED') AS created,
  count(*) FILTER (WHERE change = 'CHANGED') AS changed,
  count(*) FILTER (WHERE change = 'DELETED') AS deleted
FROM told
GROUP BY day
ORDER BY day
