-- question: Which queues are balanced per open or group instead of per message?
-- answers: Objects with several destinations whose messages were bound to an earlier choice by
--   BIND_ON_OPEN or by their group, most bound messages first. A high messages_per_choice means
--   coarse balancing; DEFBIND(NOTFIXED) balances each message. ON_OPEN messages without an open_id
--   count as separate opens and are not listed (see runs.own_opens). `applications` names those
--   that put the bound messages. On a later hop, the handle is the receiving channel's.
WITH spread AS (
  SELECT object_type, object_name, object_qmgr, hop, max(destinations) AS destinations,
    max(largest_deviation) AS largest_deviation, bool_and(whole_paths) AS whole_paths
  FROM queue_manager_balance
  GROUP BY object_type, object_name, object_qmgr, hop
),
bindings AS (
  SELECT qmgr, object_type, object_name, object_qmgr, hop, CAST(sum(messages) AS BIGINT) AS messages,
    CAST(sum(bound) AS BIGINT) AS bound, sum(routed) AS routed, sum(choices) AS choices
  FROM bindings_per_hour
  GROUP BY qmgr, object_type, object_name, object_qmgr, hop
),
holders AS (
  SELECT at_qmgr AS qmgr, object_name, object_qmgr, hop, application, sum(messages) AS messages
  FROM predicted_hops
  WHERE bound AND application IS NOT NULL
  GROUP BY 1, 2, 3, 4, 5
),
ranked AS (
  SELECT *, row_number() OVER (
    PARTITION BY qmgr, object_name, object_qmgr, hop ORDER BY messages DESC, application
  ) AS place
  FROM holders
),
named AS (
  SELECT qmgr, object_name, object_qmgr, hop,
    {applications} AS applications
  FROM ranked
  GROUP BY 1, 2, 3, 4
)
SELECT
  b.qmgr,
  b.object_name,
  b.object_qmgr,
  s.destinations,
  b.messages,
  b.bound,
  b.bound / CAST(b.messages AS DOUBLE) AS bound_share,
  b.routed / CAST(nullif(b.choices, 0) AS DOUBLE) AS messages_per_choice,
  s.largest_deviation,
  b.hop,
  s.whole_paths,
  n.applications
FROM bindings AS b
JOIN spread AS s ON s.object_type = b.object_type AND s.object_name = b.object_name
  AND s.object_qmgr = b.object_qmgr AND s.hop = b.hop
LEFT JOIN named AS n ON n.qmgr = b.qmgr AND n.object_name = b.object_name
  AND n.object_qmgr = b.object_qmgr AND n.hop = b.hop
WHERE b.bound > 0 AND s.destinations > 1
ORDER BY b.bound DESC, b.qmgr, b.object_name, b.object_qmgr, b.object_type, b.hop
