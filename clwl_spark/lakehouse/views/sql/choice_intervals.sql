-- title: Internal: the messages of each choice in choice_paths
-- row: a choice, and the messages that were put in the same ten minutes. A choice without messages
--   has one row without times
-- column chooser: As in choice_paths
-- column object_type: As in host_shares
-- column object_name: As in host_shares
-- column object_qmgr: As in host_shares
-- column qmgr: As in host_shares
-- column hop: As in host_shares
-- column via: As in host_shares
-- column at_object_name: As in host_shares
-- column at_object_qmgr: As in host_shares
-- column snapshot_id: Snapshot in effect at put_time
-- column plan_id: As in hops
-- column happens: As in hops
-- column is_rerouted: As in current_paths
-- column put_time: Start of the ten minutes in which the messages were put
-- column put_date: As in host_shares
-- column is_earliest: True for the first ten minutes in which the path was taken
-- column host: As in choice_paths
-- column reason: As in hops
-- column messages: As in host_shares
-- column balanced: Those for which the balancing chose, at the put
-- column bound: As in host_shares
-- column delayed: As in host_shares
-- column rerouted: As in host_shares
-- column forwarded: As in host_shares
-- column arrived: As in host_shares
-- column waiting: As in host_shares
-- column failed: As in host_shares
-- column unknown: As in host_shares
-- column cause: As in choice_paths
-- column detail: As in choice_paths
-- column doubt: As in choice_paths
-- column first_put: Earliest put_time
-- column last_put: Latest put_time
SELECT
  c.chooser, c.object_type, c.object_name, c.object_qmgr, c.qmgr, c.hop, c.via, c.at_object_name,
  c.at_object_qmgr, c.snapshot_id, c.plan_id, c.happens, c.is_rerouted,
  n.put_time, n.put_date, n.is_earliest, c.host, c.reason,
  n.messages,
  CASE WHEN c.is_bound OR c.is_rerouted OR c.reason <> 0 THEN 0 ELSE n.messages END AS balanced,
  CASE WHEN c.is_bound THEN n.messages ELSE 0 END AS bound,
  CASE WHEN c.is_delayed THEN n.messages ELSE 0 END AS delayed,
  CASE WHEN c.is_rerouted AND NOT c.is_bound THEN n.messages ELSE 0 END AS rerouted,
  CASE WHEN c.ends = 0 THEN n.messages ELSE 0 END AS forwarded,
  n.known * c.arrived AS arrived,
  n.known * c.waiting AS waiting,
  n.known * c.failed AS failed,
  n.known * round(c.ends - c.arrived - c.waiting - c.failed, 12) + (n.messages - n.known) * c.ends AS unknown,
  c.cause, c.detail, c.doubt, n.first_put, n.last_put
FROM choice_paths AS c
LEFT JOIN (
  SELECT
    path_id, put_time, put_date, messages, first_put, last_put,
    put_time = min(put_time) OVER (PARTITION BY path_id) AS is_earliest,
    CASE WHEN q.since IS NULL THEN messages ELSE 0 END AS known
  FROM current_counts
  -- The puts of a quarantined snapshot were routed with an older one, so their end is not known.
  LEFT JOIN quarantined_periods AS q ON last_put >= q.since AND (q.until IS NULL OR last_put < q.until)
) AS n ON n.path_id = c.path_id AND c.happens
