WITH days AS (
  SELECT put_date, object_type, object_name, object_qmgr, qmgr, hop, host, sum(messages) AS messages
  FROM {{ source('lake', 'host_shares') }}
  WHERE host IS NOT NULL
  GROUP BY ALL
)
SELECT
  *,
  messages / nullif(sum(messages) OVER one_chooser, 0) AS share
FROM days
WINDOW one_chooser AS (PARTITION BY put_date, object_type, object_name, object_qmgr, qmgr, hop)
