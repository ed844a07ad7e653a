SELECT
  put_date, date_trunc('hour', put_time) AS hour, qmgr, object_name, progress, disposition, is_harm,
  has_arrived, final_qmgr, final_queue, cause, cause_qmgr, cause_object, sum(messages) AS messages
FROM {{ source('lake', 'traffic') }}
GROUP BY ALL
