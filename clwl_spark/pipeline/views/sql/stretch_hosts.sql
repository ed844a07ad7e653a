-- title: Internal: each host's standing in a stretch, compared with the stretch before
-- row: a stretch of choice_stretches, and a host of its plan or of the previous one
-- column chooser: As in choice_paths
-- column stretch: As in choice_stretches
-- column host: As in plan_hosts
-- column rule: As in plan_hosts
-- column expected_share: As in plan_hosts
-- column channels: As in plan_hosts
-- column weight: As in plan_hosts
-- column is_weighted: As in plan_hosts
-- column obstacle: As in plan_hosts
-- column standing: As in plan_hosts; null = it is no longer a candidate
-- column was_out: True if the host was not a route in some earlier stretch
-- column change: What changed for the host; null = nothing
-- column change_rank: 1 for the change that says most about the stretch
WITH sides AS (
  SELECT
    s.chooser, s.stretch, n.is_now,
    s.plan_id IS NOT NULL AND s.previous_plan_id IS NOT NULL AS has_both,
    CASE WHEN n.is_now THEN s.plan_id ELSE s.previous_plan_id END AS plan_id
  FROM choice_stretches AS s
  CROSS JOIN (VALUES (true), (false)) AS n (is_now)
  WHERE s.is_first
),
paired AS (
  SELECT
    s.chooser, s.stretch, h.host,
    bool_or(s.has_both) AS has_both,
    max(CASE WHEN s.is_now THEN h.rule END) AS rule,
    max(CASE WHEN s.is_now THEN h.expected_share ELSE 0e0 END) AS expected_share,
    max(CASE WHEN s.is_now THEN h.channels ELSE 0 END) AS channels,
    max(CASE WHEN s.is_now THEN h.weight END) AS weight,
    bool_or(s.is_now AND h.is_weighted) AS is_weighted,
    max(CASE WHEN s.is_now THEN h.obstacle END) AS obstacle,
    max(CASE WHEN s.is_now THEN h.standing END) AS standing,
    bool_or(NOT s.is_now AND h.expected_share > 0) AS was_route,
    max(CASE WHEN NOT s.is_now THEN h.rule END) AS previous_rule,
    max(CASE WHEN NOT s.is_now THEN h.obstacle END) AS previous_obstacle,
    max(CASE WHEN NOT s.is_now THEN h.standing END) AS previous_standing
  FROM sides AS s
  JOIN plan_hosts AS h ON h.plan_id = s.plan_id
  GROUP BY s.chooser, s.stretch, h.host
),
compared AS (
  SELECT
    *,
    was_route AND expected_share = 0 AS is_lost,
    expected_share > 0 AND NOT was_route AS is_gained,
    coalesce(obstacle = previous_obstacle, false) AS has_same_obstacle,
    -- Ranks, priorities and CLWLUSEQ depend on the other hosts: a standby leaves when one returns.
    coalesce(rule, previous_rule, 0) IN (3, 4, 6, 13, 14) AS is_relative
  FROM paired
)
SELECT
  chooser, stretch, host, rule, expected_share, channels, weight, is_weighted, obstacle, standing,
  sum(CASE WHEN expected_share > 0 THEN 1 ELSE 0 END)
    OVER (PARTITION BY chooser, host ORDER BY stretch) < stretch AS was_out,
  CASE
    WHEN NOT has_both OR standing = previous_standing THEN NULL
    WHEN host = '' THEN coalesce(standing, 'puts no longer fail')
    WHEN standing IS NULL THEN host || ': no longer a candidate'
    WHEN previous_standing IS NULL THEN host || ': new candidate, ' || standing
    WHEN has_same_obstacle AND is_gained THEN host || ': a route although ' || obstacle
    WHEN obstacle IS NOT NULL AND (is_lost OR NOT has_same_obstacle) THEN host || ': ' || obstacle
    WHEN obstacle IS NULL AND previous_obstacle IS NOT NULL
      THEN host || ': back in use (before, ' || previous_obstacle || ')'
    ELSE host || ': ' || standing || ' (before, ' || previous_standing || ')'
  END AS change,
  CASE
    WHEN host = '' THEN 1
    -- If its own obstacle is the same, another host's change has moved it in or out.
    WHEN has_same_obstacle AND (is_lost OR is_gained) THEN 7
    WHEN is_lost THEN CASE WHEN is_relative THEN 4 ELSE 2 END
    WHEN is_gained THEN CASE WHEN is_relative THEN 5 ELSE 3 END
    WHEN was_route THEN 6
    ELSE 8
  END AS change_rank
FROM compared
