-- question: Which rule decides most of the traffic?
-- answers: One row per rule, with the plans and messages it decided. A plan's deciding rule is the
--   last one that eliminated a candidate, ignoring rules 0, 1 and 2, which only filter by cluster.
--   share is the fraction of all messages that had candidates, counting each hop that sends a message
--   on and each copy of a publication. eliminated_messages is the eliminated candidates multiplied
--   by their messages. "none" covers plans with no deciding rule.
WITH plans AS (
  SELECT
    plan_id,
    max(messages) AS messages,
    max(CASE WHEN is_deciding THEN place END) AS place
  FROM rule_funnel
  WHERE messages > 0
  GROUP BY plan_id
  UNION ALL
  -- A later hop records its rule, so it counts even if its plan is not available.
  SELECT h.plan_id, {count} AS messages, max(l.place) AS place
  FROM counted_hops AS h
  LEFT JOIN route_plans AS p ON p.plan_id = h.plan_id
  LEFT JOIN ladder AS l ON l.rule_name = h.deciding_rule
  WHERE h.hop > 1 AND p.plan_id IS NULL AND h.bound IS NOT NULL
  GROUP BY h.plan_id
  HAVING count(h.channel) > 0
),
decided AS (
  SELECT place, count(*) AS plans, CAST(sum(messages) AS BIGINT) AS messages
  FROM plans
  GROUP BY place
),
taken AS (
  SELECT
    place,
    CAST(sum(eliminated) AS BIGINT) AS eliminated,
    CAST(sum(eliminated_messages) AS BIGINT) AS eliminated_messages
  FROM rule_funnel
  WHERE messages > 0
  GROUP BY place
)
SELECT
  l.rule,
  coalesce(l.rule_name, 'none') AS rule_name,
  d.plans AS plans_decided,
  d.messages AS messages_decided,
  d.messages / CAST(nullif(sum(d.messages) OVER (), 0) AS DOUBLE) AS share,
  coalesce(t.eliminated, 0) AS eliminated,
  coalesce(t.eliminated_messages, 0) AS eliminated_messages,
  w.whole_paths
FROM decided AS d
LEFT JOIN ladder AS l ON l.place = d.place
LEFT JOIN taken AS t ON t.place = d.place
CROSS JOIN (SELECT coalesce(bool_and(whole_paths), true) AS whole_paths FROM plan_traffic) AS w
ORDER BY messages_decided DESC, coalesce(d.place, 99)
