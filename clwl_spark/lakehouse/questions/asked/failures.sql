-- question: Why did messages fail, and since when?
-- answers: One row per putting queue manager, object and way of not arriving, most messages first.
--   first_put is the first failure. If last_good_put is later than last_put, puts have succeeded
--   again. failed_share is the fraction of that queue manager's puts to the object. is_expected
--   marks counts that are expected shares, because `clwl route --hops` has not followed them.
--   Messages whose end is unknown are not listed: see `clwl ask arrivals`.
WITH endings AS (
  SELECT
    qmgr, object_type, object_name, object_qmgr, final_reason AS reason, disposition, final_qmgr,
    cause_object, is_harm,
    {messages true} AS failed,
    sum(messages) AS copies,
    min(first_put) AS first_put,
    max(last_put) AS last_put,
    bool_or(is_expected) AS is_expected
  FROM dispositions_per_hour
  WHERE disposition <> 'rejected' AND TRUE /* object: object_name */
  GROUP BY 1, 2, 3, 4, 5, 6, 7, 8, 9
),
failing AS (
  SELECT
    *,
    copies / sum(copies) OVER one_put AS failed_share,
    max(CASE WHEN NOT is_harm AND disposition <> 'unknown' THEN last_put END) OVER one_put
      AS last_good_put
  FROM endings
  WINDOW one_put AS (PARTITION BY qmgr, object_type, object_name, object_qmgr)
)
SELECT
  f.qmgr,
  f.object_name,
  f.object_qmgr,
  f.reason,
  coalesce(n.reason_name, '') AS reason_name,
  f.failed,
  f.failed_share,
  f.first_put,
  f.last_put,
  f.last_good_put,
  f.disposition,
  f.final_qmgr,
  f.cause_object,
  f.is_expected
FROM failing AS f
LEFT JOIN reason_names AS n ON n.reason = f.reason
WHERE f.is_harm
ORDER BY 6 DESC, f.qmgr, f.object_name, f.object_qmgr, f.object_type, f.reason, f.disposition,
  f.final_qmgr, f.cause_object
