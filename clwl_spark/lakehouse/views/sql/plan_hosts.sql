-- title: Internal: the standing of each host in each plan, in MQ's words
-- row: a plan and a host. A blank host stands for the puts that fail
-- column plan_id: Plan ID
-- column is_on_path: False for the candidates of a plan that no path has, such as the copies for
--   each name of AMQ.*. Each step keeps this key, so that a filter on it applies first
-- column host: Queue manager with an instance, or the one that a definition names
-- column is_candidate: False if the plan fails, or needs no cluster choice
-- column rule: As in host_verdicts
-- column expected_share: As in host_shares
-- column channels: Number of routes to the host that have a channel of their own
-- column weight: Sum of their CLWLWGHT; null = weights play no part
-- column is_weighted: True if one of them has a CLWLWGHT other than 50
-- column obstacle: Why the host or one of its channels is eliminated, or why messages to it wait
--   or fail; null = nothing
-- column standing: The obstacle and the weight. Plans choose alike if all hosts stand alike
WITH placed AS (
  SELECT
    c.plan_id, c.is_on_path, c.choice, c.kind, c.dest_qmgr AS host, c.channel, c.is_alias, c.instance_cluster,
    c.channel_cluster, c.instance_shared, c.channel_rank, c.queue_rank, c.status, c.status_tier,
    c.channel_prty, c.queue_prty, c.eliminated_by AS rule, c.is_local,
    coalesce(c.clwlwght, 50) AS weight,
    coalesce(l.place, 99) AS place,
    -- If several routes share a channel, only the first is ever chosen.
    c.eliminated_by IS NULL AND row_number() OVER (
      PARTITION BY c.plan_id, c.is_on_path, c.choice, c.dest_qmgr, c.channel, c.eliminated_by IS NULL
      ORDER BY c.dest_object
    ) = 1 AS is_route,
    c.put_reason
  FROM (
    SELECT r.*, u.plan_id IS NOT NULL AS is_on_path
    FROM route_candidates AS r
    LEFT JOIN (SELECT DISTINCT plan_id FROM current_paths) AS u ON u.plan_id = r.plan_id
  ) AS c
  LEFT JOIN ladder AS l ON l.rule = c.eliminated_by
),
compared AS (
  SELECT
    *,
    -- A choice adds 1000 div CLWLWGHT to the channel's counter, and the lowest counter is next.
    CASE WHEN is_route THEN 1e0 / floor(1000 / weight) ELSE 0e0 END AS rate,
    -- The candidate that lasts longest has the best value of each rule that it has passed.
    first_value(channel_rank) OVER longest_first AS best_channel_rank,
    first_value(queue_rank) OVER longest_first AS best_queue_rank,
    first_value(channel_prty) OVER longest_first AS best_channel_prty,
    first_value(queue_prty) OVER longest_first AS best_queue_prty,
    CASE WHEN is_alias THEN 'the queue manager alias' ELSE 'channel ' || channel END AS route
  FROM placed
  WINDOW longest_first AS (PARTITION BY plan_id, is_on_path, choice ORDER BY place DESC, host, channel)
),
worded AS (
  SELECT
    plan_id, is_on_path, host, channel, rule, place, is_route, weight, put_reason,
    max(choice) OVER (PARTITION BY plan_id, is_on_path) > 0 AS is_copy,
    rate / nullif(sum(rate) OVER (PARTITION BY plan_id, is_on_path, choice), 0e0)
      / (max(choice) OVER (PARTITION BY plan_id, is_on_path) + 1) AS share,
    CASE
      WHEN rule = 1 THEN 'the sender is not in cluster '
        || CASE WHEN instance_shared THEN channel_cluster ELSE instance_cluster END
      WHEN rule = 2 THEN 'channel ' || channel || ' is not in cluster ' || instance_cluster
      WHEN rule = 3 THEN route || ' has CLWLRANK ' || CAST(channel_rank AS STRING) || ', below '
        || CAST(best_channel_rank AS STRING)
      WHEN rule = 4 THEN 'the queue has CLWLRANK ' || CAST(queue_rank AS STRING) || ', below '
        || CAST(best_queue_rank AS STRING)
      WHEN rule = 5 AND kind = 'TOPIC' THEN 'the topic is PUB(DISABLED)'
      WHEN rule = 5 THEN 'the queue is PUT(DISABLED)'
      WHEN rule = 6 THEN 'CLWLUSEQ prefers the local queue'
      WHEN rule = 7 THEN 'the queue manager is suspended in cluster ' || channel_cluster
      WHEN rule = 13 THEN route || ' has CLWLPRTY ' || CAST(channel_prty AS STRING) || ', below '
        || CAST(best_channel_prty AS STRING)
      WHEN rule = 14 THEN 'the queue has CLWLPRTY ' || CAST(queue_prty AS STRING) || ', below '
        || CAST(best_queue_prty AS STRING)
      WHEN rule = 100 THEN 'the cluster workload exit removes it'
      WHEN put_reason <> 0 AND rule IS NULL
        THEN 'puts for channel ' || channel || ' fail with ' || CAST(put_reason AS STRING)
      WHEN rule BETWEEN 8 AND 11 OR (status_tier > 1 AND NOT is_local)
        THEN 'channel ' || channel || ' is ' || status
    END AS obstacle
  FROM compared
),
last_candidates AS (
  -- A host is out when its last candidate is.
  SELECT *
  FROM (
    SELECT
      *,
      max(place) OVER one_host AS last_place,
      -- A host that loses one of its channels loses that channel's share.
      min(CASE WHEN rule IN (3, 7, 8, 9, 10, 11, 13) THEN obstacle END) OVER one_host AS lost_channel
    FROM worded
    WINDOW one_host AS (PARTITION BY plan_id, is_on_path, host)
  ) AS w
  WHERE place = last_place
),
hosts AS (
  SELECT
    plan_id, is_on_path, host,
    min(rule) AS rule,
    coalesce(sum(CASE WHEN put_reason <> 0 THEN 0e0 ELSE share END), 0e0) AS expected_share,
    count(*) FILTER (WHERE is_route) AS channels,
    bool_or(is_route AND is_copy) AS gets_copy,
    CAST(sum(CASE WHEN is_route AND NOT is_copy THEN weight END) AS BIGINT) AS weight,
    bool_or(is_route AND NOT is_copy AND weight <> 50) AS is_weighted,
    coalesce(min(obstacle), min(lost_channel)) AS obstacle
  FROM last_candidates
  GROUP BY plan_id, is_on_path, host
)
SELECT
  plan_id, is_on_path, host, true AS is_candidate, rule, expected_share, channels, weight, is_weighted, obstacle,
  concat_ws(
    ', and ',
    CASE WHEN gets_copy THEN 'gets its own copy of each publication' END,
    'CLWLWGHT ' || CAST(weight AS STRING)
      || CASE WHEN channels > 1 THEN ' on ' || CAST(channels AS STRING) || ' channels' ELSE '' END,
    obstacle
  ) AS standing
FROM hosts
UNION ALL
SELECT
  plan_id, true,
  CASE WHEN reason <> 0 THEN '' WHEN kind = 'LOCAL' THEN qmgr ELSE coalesce(resolved_qmgr, '') END,
  false, CAST(NULL AS INT), 1e0, CAST(0 AS BIGINT), CAST(NULL AS BIGINT), false, CAST(NULL AS STRING),
  CASE
    WHEN reason <> 0 THEN 'puts fail with ' || CAST(reason AS STRING)
    WHEN kind = 'LOCAL' THEN 'the name resolves to a local queue'
    ELSE 'the name resolves to transmission queue ' || xmitq
  END
FROM route_plans
WHERE reason <> 0 OR kind IN ('LOCAL', 'XMITQ')
