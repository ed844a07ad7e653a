-- title: Internal: the messages of each choice in choice_paths
-- row: a choice, and a group of messages that were put in the same ten minutes
-- column chooser: As in choice_paths
-- column snapshot_id: Snapshot in effect at put_time
-- column put_time: Start of the ten minutes in which the messages were put
-- column host: As in choice_paths
-- column channel: As in hops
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
-- column first_put: Earliest put_time
-- column last_put: Latest put_time
SELECT
  c.chooser, c.snapshot_id, n.put_time, c.host, c.channel, c.reason,
  n.messages,
  CASE WHEN c.is_bound OR c.is_rerouted OR c.reason <> 0 THEN 0 ELSE n.messages END AS balanced,
  CASE WHEN c.is_bound THEN n.messages ELSE 0 END AS bound,
  CASE WHEN c.is_delayed THEN n.messages ELSE 0 END AS delayed,
  CASE WHEN c.is_rerouted AND NOT c.is_bound THEN n.messages ELSE 0 END AS rerouted,
  CASE WHEN c.ends = 0 THEN n.messages ELSE 0 END AS forwarded,
  n.messages * c.arrived AS arrived,
  n.messages * c.waiting AS waiting,
  n.messages * c.failed AS failed,
  n.messages * round(c.ends - c.arrived - c.waiting - c.failed, 12) AS unknown,
  c.cause, c.detail, n.first_put, n.last_put
FROM choice_paths AS c
JOIN current_counts AS n ON n.path_id = c.path_id
WHERE c.happens
