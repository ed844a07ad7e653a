-- question: Which causes cost the most messages, and since when?
-- answers: One row per root cause and queue manager on which to fix it. The same fault on several
--   queue managers is ranked by its total. The times are those of the first and last message that
--   it stopped in the period. `clwl diagnose` shows whether it is still there, and
--   `clwl ask outages` has the causes that only delayed messages.
WITH counted AS (
  SELECT
    cause,
    cause_object,
    cause_qmgr,
    {messages true} AS not_arrived,
    min(first_put) AS first_put,
    max(last_put) AS last_put,
    min(detail) AS detail,
    min(fix) AS fix,
    bool_or(is_expected) AS is_expected,
    {messages progress = 'waiting'} AS waiting
  FROM dispositions_per_hour
  WHERE is_harm AND TRUE /* object: object_name */
  GROUP BY cause, cause_object, cause_qmgr
)
SELECT
  cause, cause_object, cause_qmgr, not_arrived, first_put, last_put, detail, fix, is_expected,
  CAST(sum(not_arrived) OVER (PARTITION BY cause, cause_object) AS BIGINT) AS on_all_qmgrs,
  waiting, not_arrived - waiting AS failed
FROM counted
ORDER BY on_all_qmgrs DESC, cause, cause_object, not_arrived DESC, cause_qmgr
