-- question: Which queues are not balanced?
-- answers: One row per destination of each object whose shares are more than 5 percentage points
--   from those implied by CLWLWGHT, worst first. A high bound_share means that opens or groups are
--   balanced instead of messages (see `clwl ask pinned`). Otherwise, other objects share the same
--   channel counters, a host is catching up after a time without messages, or CLWLMRUC excludes
--   destinations. reason says which, for the stretch of host_shares that deviates most. Unbound
--   messages get the same test as in `clwl diagnose`, so a difference that chance explains does not count.
WITH bindings AS (
  SELECT object_type, object_name, object_qmgr, hop, sum(routed) AS routed_messages,
    sum(routed - choices) / CAST(nullif(sum(routed), 0) AS DOUBLE) AS bound_share
  FROM bindings_per_hour
  GROUP BY object_type, object_name, object_qmgr, hop
),
tested AS (
  SELECT b.*, t.bound_share,
    max(CASE
      WHEN {skewed b.share b.ideal_share t.routed_messages} THEN 1
      -- A binding is a known cause, so it needs no test against chance.
      WHEN t.bound_share > 0 AND round(b.largest_deviation, 9) > 0.05 THEN 1
      ELSE 0
    END) OVER (PARTITION BY b.object_type, b.object_name, b.object_qmgr, b.hop) AS skewed
  FROM queue_manager_balance AS b
  JOIN bindings AS t ON t.object_type = b.object_type AND t.object_name = b.object_name
    AND t.object_qmgr = b.object_qmgr AND t.hop = b.hop
  WHERE b.destinations > 1
),
reasons AS (
  SELECT
    object_type AS of_type, at_object_name, at_object_qmgr, hop AS of_hop, host, reason,
    row_number() OVER (
      PARTITION BY object_type, at_object_name, at_object_qmgr, hop, host
      ORDER BY round(abs(messages - expected_share * all_messages), 6) DESC, reason
    ) AS place
  FROM (
    SELECT *, sum(messages) OVER (
      PARTITION BY object_type, object_name, object_qmgr, qmgr, hop, via, at_object_name,
        at_object_qmgr, starts_at
    ) AS all_messages
    FROM host_shares
  ) AS s
)
SELECT
  object_name,
  object_qmgr,
  dest_qmgr,
  messages,
  share,
  ideal_share,
  largest_deviation,
  greatest_to_least,
  bound_share,
  hop,
  whole_paths,
  reason
FROM tested
LEFT JOIN reasons ON of_type = object_type AND at_object_name = object_name
  AND at_object_qmgr = object_qmgr AND of_hop = hop AND host = dest_qmgr AND place = 1
WHERE skewed = 1
ORDER BY round(largest_deviation, 9) DESC, object_name, object_qmgr, object_type, hop, dest_qmgr
