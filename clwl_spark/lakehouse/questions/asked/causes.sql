-- question: Which causes cost the most messages, and since when?
-- answers: One row per root cause and queue manager on which to fix it. The same fault on several
--   queue managers is ranked by its total. The times are those of the first and last message that
--   it stopped in the period. `clwl diagnose` shows whether it is still there, and
--   `clwl ask outages` has the causes that only delayed messages. `applications` names those
--   whose messages it stopped, most affected first.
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
),
affected AS (
  SELECT cause, cause_object, cause_qmgr, application, sum(messages) AS messages
  FROM traffic
  WHERE is_harm AND application IS NOT NULL AND TRUE /* object: object_name */
  GROUP BY 1, 2, 3, 4
),
ranked AS (
  SELECT *, row_number() OVER (
    PARTITION BY cause, cause_object, cause_qmgr ORDER BY messages DESC, application
  ) AS place
  FROM affected
),
named AS (
  SELECT cause AS of_cause, cause_object AS of_object, cause_qmgr AS of_qmgr,
    {applications} AS applications
  FROM ranked
  GROUP BY 1, 2, 3
)
SELECT
  cause, cause_object, cause_qmgr, not_arrived, first_put, last_put, detail, fix, is_expected,
  CAST(sum(not_arrived) OVER (PARTITION BY cause, cause_object) AS BIGINT) AS on_all_qmgrs,
  waiting, not_arrived - waiting AS failed, applications
FROM counted
LEFT JOIN named ON of_cause = cause AND of_object = cause_object AND of_qmgr = cause_qmgr
ORDER BY on_all_qmgrs DESC, cause, cause_object, not_arrived DESC, cause_qmgr
