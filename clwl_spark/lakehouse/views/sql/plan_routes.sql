-- title: Each plan's routes, with the share implied by CLWLWGHT. It covers the same plans as
--   plan_traffic
-- row: a plan and a queue manager that its messages may go to
-- column plan_id: Plan ID
-- column dest_qmgr: Destination queue manager
-- column channels: Number of channels to it
-- column ideal_share: Long-run fraction of the plan's messages, assuming that none is bound and no
--   other traffic shares the counters; ignores CLWLMRUC
WITH turns AS (
  -- A choice adds 1000 div CLWLWGHT to the channel's counter, and the lowest counter is next.
  -- If several routes share a channel, only the first is ever chosen.
  SELECT DISTINCT plan_id, choice, dest_qmgr, channel,
    1e0 / floor(1000 / coalesce(clwlwght, 50)) AS turns
  FROM route_candidates WHERE eliminated_by IS NULL
)
SELECT s.plan_id, s.dest_qmgr, count(*) AS channels,
  sum(s.share) / max(coalesce(p.choices, 1)) AS ideal_share
FROM (SELECT *, turns / sum(turns) OVER (PARTITION BY plan_id, choice) AS share FROM turns) AS s
JOIN route_plans AS p ON p.plan_id = s.plan_id
GROUP BY s.plan_id, s.dest_qmgr
