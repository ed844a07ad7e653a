-- title: Internal: path_counts, with held messages on the paths that they really take
-- row: a group of messages that were put in the same ten minutes and take the same path
-- column path_id: As in path_counts
-- column put_time: As in path_counts
-- column put_date: As in path_counts
-- column run_id: As in path_counts
-- column bind: As in path_counts
-- column persistent: As in path_counts
-- column application: As in path_counts
-- column messages: As in path_counts
-- column bytes: As in path_counts
-- column first_put: As in path_counts
-- column last_put: As in path_counts
-- column length_class: As in path_counts
WITH signed AS (
  SELECT path_id, put_time, put_date, run_id, bind, persistent, application, length_class, messages, bytes, first_put, last_put
  FROM path_counts
  UNION ALL
  SELECT path_id, put_time, put_date, run_id, bind, persistent, application, length_class, -messages, -bytes, first_put, last_put
  FROM counted_held
  UNION ALL
  SELECT held_path_id, put_time, put_date, run_id, bind, persistent, application, length_class, messages, bytes, first_put, last_put
  FROM counted_held
),
summed AS (
  SELECT
    path_id, put_time, put_date, run_id, bind, persistent, application,
    {count} AS messages, CAST(sum(bytes) AS BIGINT) AS bytes,
    min(first_put) AS first_put, max(last_put) AS last_put, length_class
  FROM signed
  GROUP BY path_id, put_time, put_date, run_id, bind, persistent, application, length_class
)
-- Dropping a negative row would leave its messages on both of their paths.
SELECT * FROM summed
WHERE CASE
  WHEN messages < 0 THEN CAST(error({overdrawn} || CAST(put_date AS STRING)) AS BOOLEAN)
  ELSE messages > 0
END
