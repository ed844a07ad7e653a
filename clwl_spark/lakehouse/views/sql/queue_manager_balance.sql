-- title: How evenly each object's messages are spread
-- row: a balanced object, a hop and a queue manager that received, or should receive, its
--   messages
-- column object_type: QUEUE or TOPIC
-- column object_name: Queue name or topic string
-- column object_qmgr: Object queue manager named by the put; blank = none
-- column dest_qmgr: Destination queue manager
-- column messages: Routed messages that went there, from all queue managers
-- column share: Fraction of the object's routed messages
-- column ideal_messages: Messages it should receive according to CLWLWGHT (plan_routes)
-- column ideal_share: ideal_messages / object_messages
-- column ratio: messages / ideal_messages; 1 = matches the weights, null = none expected
-- column object_messages: Routed messages of the object
-- column destinations: Number of destination queue managers for the object
-- column greatest: Most messages received by one destination
-- column least: Fewest messages received by one destination
-- column greatest_to_least: greatest / least; null = a destination received none
-- column largest_deviation: Largest difference between share and ideal_share, 0 to 1
-- column hop: Hop number; 1 = the application's put, 2 and up = a gateway
-- column whole_paths: False if any later hops, or their plans, are missing (plan_traffic)
WITH counted AS (
  SELECT plan_id, object_type, object_name, object_qmgr, hop, dest_qmgr, bound, {count} AS messages
  FROM predicted_hops WHERE is_choice AND reason = 0 GROUP BY 1, 2, 3, 4, 5, 6, 7
),
summed AS (
  SELECT object_type, object_name, object_qmgr, hop, dest_qmgr, {count} AS messages,
    sum(ideal) AS ideal
  FROM (
    SELECT object_type, object_name, object_qmgr, hop, r.dest_qmgr, 0 AS messages,
      o.messages * r.ideal_share AS ideal
    FROM counted AS o JOIN plan_routes AS r ON r.plan_id = o.plan_id
    UNION ALL
    SELECT object_type, object_name, object_qmgr, hop, dest_qmgr, messages, 0e0
    FROM counted AS o LEFT JOIN (SELECT DISTINCT plan_id FROM plan_routes) AS r
      ON r.plan_id = o.plan_id
    -- A bound message keeps its route even if its own plan has none.
    WHERE (bound AND hop = 1) OR r.plan_id IS NOT NULL
  ) AS both_sides
  GROUP BY 1, 2, 3, 4, 5
),
compared AS (
  SELECT
    *, CAST(sum(messages) OVER one_object AS BIGINT) AS object_messages,
    -- Spread the messages of plans without a route in the same proportions as the rest.
    ideal * sum(messages) OVER one_object
      / nullif(sum(ideal) OVER one_object, 0e0) AS ideal_messages,
    count(*) OVER one_object AS destinations, max(messages) OVER one_object AS greatest,
    min(messages) OVER one_object AS least
  FROM summed
  WINDOW one_object AS (PARTITION BY object_type, object_name, object_qmgr, hop)
)
SELECT
  object_type, object_name, object_qmgr, dest_qmgr, messages,
  messages / CAST(object_messages AS DOUBLE) AS share,
  ideal_messages, ideal_messages / object_messages AS ideal_share,
  messages / nullif(ideal_messages, 0e0) AS ratio,
  object_messages, destinations, greatest, least,
  greatest / CAST(nullif(least, 0) AS DOUBLE) AS greatest_to_least,
  max(abs(messages - ideal_messages) / object_messages)
    OVER (PARTITION BY object_type, object_name, object_qmgr, hop) AS largest_deviation,
  hop, w.whole_paths
FROM compared
CROSS JOIN (SELECT coalesce(bool_and(whole_paths), true) AS whole_paths FROM plan_traffic) AS w
