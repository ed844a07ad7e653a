-- question: Which rule decides most of the traffic?
-- answers: One row per rule that eliminated candidates, ignoring rules 0, 1 and 2, which only filter
--   by cluster. A plan is decided by the last such rule, and "none" covers plans without one.
--   share is the fraction of all messages that had candidates, counting each hop that sends a message
--   on and each copy of a publication. eliminated_messages is the eliminated candidates multiplied
--   by their messages, also where a later rule decided. example is the host that it kept from the
--   most messages. `clwl ask host-shares` shows when.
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
  FROM predicted_hops AS h
  LEFT JOIN route_plans AS p ON p.plan_id = h.plan_id
  LEFT JOIN ladder AS l ON l.rule_name = h.deciding_rule
  WHERE h.hop > 1 AND h.is_choice AND p.plan_id IS NULL AND h.bound IS NOT NULL
  GROUP BY h.plan_id
  HAVING count(h.channel) > 0
),
effects AS (
  SELECT place, 1 AS plans, messages, 0 AS eliminated, 0 AS eliminated_messages
  FROM plans
  UNION ALL
  SELECT place, 0, 0, eliminated, eliminated_messages
  FROM rule_funnel
  WHERE messages > 0 AND rule NOT IN (0, 1, 2)
),
decided AS (
  SELECT
    place,
    CAST(sum(plans) AS BIGINT) AS plans,
    {count} AS messages,
    CAST(sum(eliminated) AS BIGINT) AS eliminated,
    CAST(sum(eliminated_messages) AS BIGINT) AS eliminated_messages
  FROM effects
  GROUP BY place
),
examples AS (
  SELECT
    rule,
    dest_qmgr || ': ' || reason AS example,
    row_number() OVER (PARTITION BY rule ORDER BY sum(plan_messages) DESC, dest_qmgr, reason) AS position
  FROM host_verdicts
  WHERE plan_messages > 0
  GROUP BY rule, dest_qmgr, reason
)
SELECT
  l.rule,
  coalesce(l.rule_name, 'none') AS rule_name,
  d.plans AS plans_decided,
  d.messages AS messages_decided,
  d.messages / CAST(nullif(sum(d.messages) OVER (), 0) AS DOUBLE) AS share,
  d.eliminated,
  d.eliminated_messages,
  w.whole_paths,
  e.example
FROM decided AS d
LEFT JOIN ladder AS l ON l.place = d.place
LEFT JOIN examples AS e ON e.rule = l.rule AND e.position = 1
CROSS JOIN (SELECT coalesce(bool_and(whole_paths), true) AS whole_paths FROM plan_traffic) AS w
ORDER BY messages_decided DESC, coalesce(d.place, 99)
