-- question: Why did messages fail, and since when?
-- answers: One row per putting queue manager, object and way of not arriving, most messages first.
--   first_put is the first failure. If last_good_put is later than last_put, puts have succeeded
--   again. failed_share is the fraction of that queue manager's puts to the object. is_expected
--   marks counts that are expected shares, because `clwl route --hops` has not followed them.
--   Messages whose end is unknown are not listed: see `clwl report`.
WITH totals AS (
  SELECT
    qmgr,
    object_type,
    object_name,
    object_qmgr,
    count(*) AS messages,
    max(CASE WHEN reason = 0 THEN put_time END) AS last_good_put
  FROM outcomes
  GROUP BY qmgr, object_type, object_name, object_qmgr
),
at_the_put AS (
  SELECT
    qmgr,
    object_type,
    object_name,
    object_qmgr,
    reason,
    count(*) AS failed,
    min(put_time) AS first_put,
    max(put_time) AS last_put
  FROM outcomes
  WHERE reason <> 0
  GROUP BY qmgr, object_type, object_name, object_qmgr, reason
),
endings AS (
  SELECT
    qmgr,
    object_type,
    object_name,
    object_qmgr,
    final_reason,
    disposition,
    final_qmgr,
    cause_object,
    hop = 1 AND hop_reason <> 0 AND subscription IS NULL AS is_at_the_put,
    disposition IN ('delivered', 'no_reader', 'no_subscriber')
      AND coalesce(cause, '') NOT IN ('GET_DISABLED', 'STRAY_QUEUE') AS is_good,
    sum(copies) AS copies,
    min(put_time) AS first_put,
    max(put_time) AS last_put,
    bool_or(is_expected) AS is_expected
  FROM final_dispositions
  GROUP BY 1, 2, 3, 4, 5, 6, 7, 8, 9, 10
),
later AS (
  SELECT
    *,
    sum(copies) OVER (PARTITION BY qmgr, object_type, object_name, object_qmgr) AS messages,
    max(CASE WHEN is_good THEN last_put END)
      OVER (PARTITION BY qmgr, object_type, object_name, object_qmgr) AS last_good_put
  FROM endings
),
failing AS (
  SELECT
    f.qmgr, f.object_type, f.object_name, f.object_qmgr, f.reason,
    CAST(f.failed AS DOUBLE) AS failed, CAST(p.messages AS DOUBLE) AS messages,
    f.first_put, f.last_put, p.last_good_put,
    'refused' AS disposition, f.qmgr AS final_qmgr, '' AS cause_object, false AS is_expected
  FROM at_the_put AS f
  JOIN totals AS p ON p.qmgr = f.qmgr AND p.object_type = f.object_type
    AND p.object_name = f.object_name AND p.object_qmgr = f.object_qmgr
  UNION ALL
  SELECT
    qmgr, object_type, object_name, object_qmgr, final_reason,
    copies, messages,
    first_put, last_put, last_good_put,
    disposition, final_qmgr, cause_object, is_expected
  FROM later
  WHERE NOT is_at_the_put AND NOT is_good AND disposition <> 'unknown'
)
SELECT
  f.qmgr,
  f.object_name,
  f.object_qmgr,
  f.reason,
  coalesce(n.reason_name, '') AS reason_name,
  CAST(greatest(round(f.failed), 1) AS BIGINT) AS failed,
  f.failed / f.messages AS failed_share,
  f.first_put,
  f.last_put,
  f.last_good_put,
  f.disposition,
  f.final_qmgr,
  f.cause_object,
  f.is_expected
FROM failing AS f
LEFT JOIN reason_names AS n ON n.reason = f.reason
ORDER BY 6 DESC, f.qmgr, f.object_name, f.object_qmgr, f.object_type, f.reason, f.disposition,
  f.final_qmgr, f.cause_object
