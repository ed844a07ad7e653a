-- title: The rules in the order in which this lake applies them
-- row: a rule, identified by its number in route_candidates.eliminated_by
-- column rule: Number of the rule; 100 = the exit, 0 = the same route through another cluster
-- column place: Position in the lake's rule order, from 1; the v9 order until the first run
-- column rule_name: Name of the rule
-- column eliminates: Candidates that the rule eliminates
SELECT
  rule,
  CASE WHEN (SELECT max(algorithm) FROM runs) = 'v7' THEN place_v7 ELSE place_v9 END AS place,
  rule_name,
  eliminates
FROM (
  VALUES
    {ladder}
) AS rules (rule, place_v9, place_v7, rule_name, eliminates)
