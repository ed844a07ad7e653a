-- title: Internal: the choices on each path, with the ends that follow from them. An end belongs
--   to the last choice before it
-- row: a hop of a path on which a queue manager chooses. A final delivery is not a choice
-- column path_id: As in current_paths
-- column sender: Queue manager on which the application put
-- column chooser: The next eight columns in one value
-- column object_type: As in host_shares
-- column object_name: As in host_shares
-- column object_qmgr: As in host_shares
-- column qmgr: As in host_shares
-- column hop: As in host_shares
-- column via: As in host_shares
-- column at_object_name: As in host_shares
-- column at_object_qmgr: As in host_shares
-- column snapshot_id: Snapshot in effect at the put
-- column plan_id: As in hops
-- column happens: As in hops
-- column host: Queue manager that is chosen; blank = the put fails
-- column channel: As in hops
-- column reason: As in hops
-- column is_bound: True if an earlier message fixed the route
-- column is_delayed: True if the message waited before it reached the host
-- column is_rerouted: As in current_paths
-- column ends: Ends per message, which is more than 1 only for a publication
-- column arrived: Those that arrive
-- column waiting: Those that still wait
-- column failed: Those that fail
-- column cause: A cause of the last two
-- column detail: What is wrong
-- column doubt: Why the end of a put without a route is not known; null = it is known
WITH steps AS (
  SELECT
    path_id, step, qmgr AS sender, snapshot_id, plan_id, reason, channel, is_local, is_rerouted,
    coalesce(at_qmgr, qmgr) AS qmgr,
    greatest(hop, 1) AS hop,
    coalesce(dest_qmgr, '') AS host,
    coalesce(bound, false) AS is_bound,
    -- An alias leads to a queue on the gateway itself.
    coalesce(
      is_local AND (dest_object <> object_name OR object_qmgr NOT IN ('', at_qmgr)), false
    ) AS stays_on_gateway,
    delayed_until IS NOT NULL AS is_delayed,
    hop = 0 OR coalesce(happens, false) AS happens,
    -- Hop 0 repeats hop 1, unless the message was routed with --hops 0.
    hop = 0 AND max(hop) OVER (PARTITION BY path_id) > 0 AS is_repeat,
    first_value(object_type) OVER whole_path AS object_type,
    first_value(object_name) OVER whole_path AS object_name,
    first_value(object_qmgr) OVER whole_path AS object_qmgr,
    -- A reallocation puts a message again, but it remains a result of the first put.
    first_value(via) OVER one_hop AS via,
    first_value(object_name) OVER one_hop AS at_object_name,
    first_value(object_qmgr) OVER one_hop AS at_object_qmgr
  FROM current_paths
  WINDOW
    whole_path AS (PARTITION BY path_id ORDER BY step),
    one_hop AS (PARTITION BY path_id, hop, at_qmgr ORDER BY step)
),
remote_plans AS (
  SELECT plan_id, bool_or(eliminated_by IS NULL) AS has_route
  FROM route_candidates
  WHERE NOT is_local
  GROUP BY plan_id
),
marked AS (
  SELECT
    s.path_id, s.step, s.sender, s.object_type, s.object_name, s.object_qmgr, s.qmgr, s.hop,
    coalesce(s.via, p.via, 'LOCAL') AS via, s.at_object_name, s.at_object_qmgr, s.snapshot_id,
    s.plan_id, s.happens, s.host, s.channel, s.reason, s.is_bound, s.is_delayed, s.is_rerouted,
    s.stays_on_gateway,
    CASE
      WHEN s.hop = 1 THEN true
      WHEN s.reason <> 0 THEN r.plan_id IS NOT NULL
      ELSE NOT s.is_local OR coalesce(r.has_route, false)
    END AS is_choice
  FROM steps AS s
  LEFT JOIN remote_plans AS r ON r.plan_id = s.plan_id
  LEFT JOIN route_plans AS p ON p.plan_id = s.plan_id
  WHERE NOT s.is_repeat
),
choices AS (
  -- A gateway that stops forwarding must keep its rows, or its hosts would vanish without a reason.
  SELECT *
  FROM (
    SELECT *, max(is_choice) OVER (
      PARTITION BY object_type, object_name, object_qmgr, qmgr, hop, via, at_object_name, at_object_qmgr
    ) AS ever_chooses
    FROM marked
  ) AS m
  WHERE is_choice OR (stays_on_gateway AND ever_chooses)
),
endings AS (
  SELECT
    h.path_id, h.step, e.ordinal, h.hop, h.at_qmgr, h.dest_qmgr, e.copies,
    {progress} AS progress,
    CASE WHEN {is_harm} THEN e.cause END AS cause,
    CASE WHEN {is_harm} THEN e.detail END AS detail,
    CASE WHEN e.disposition = 'unknown' THEN coalesce(e.detail, '') END AS doubt
  FROM hop_endings AS e
  JOIN current_paths AS h ON h.ending_id = e.ending_id
  WHERE {is_final}
),
paired AS (
  SELECT
    c.*, e.copies, e.cause, e.detail, e.doubt,
    -- As in traffic, the first hop decides where the end of the path is not stored.
    coalesce(e.progress, CASE WHEN c.reason <> 0 THEN 'failed' END) AS progress,
    CASE WHEN e.step IS NULL THEN c.hop = 1 AND c.happens ELSE row_number() OVER (
      PARTITION BY c.path_id, e.step, e.ordinal
      -- The copies of a publication make several choices on one hop.
      ORDER BY c.happens DESC, c.hop <= e.hop DESC, c.hop DESC, c.step = e.step DESC,
        coalesce(c.host = e.at_qmgr OR c.host = e.dest_qmgr, false) DESC, c.step
    ) = 1 END AS is_last
  FROM choices AS c
  LEFT JOIN endings AS e ON e.path_id = c.path_id
),
weighed AS (
  SELECT *, CASE WHEN is_last THEN coalesce(copies, 1e0) ELSE 0e0 END AS ends FROM paired
)
SELECT
  path_id, sender,
  concat_ws(
    '|', object_type, object_name, object_qmgr, qmgr, CAST(hop AS STRING), via, at_object_name,
    at_object_qmgr
  ) AS chooser,
  object_type, object_name, object_qmgr, qmgr, hop, via, at_object_name, at_object_qmgr,
  snapshot_id, plan_id, happens, host, channel, reason, is_bound, is_delayed, is_rerouted,
  sum(ends) AS ends,
  sum(CASE WHEN progress IN ('arrived', 'arrived_late') THEN ends ELSE 0e0 END) AS arrived,
  sum(CASE WHEN progress = 'waiting' THEN ends ELSE 0e0 END) AS waiting,
  sum(CASE WHEN progress = 'failed' THEN ends ELSE 0e0 END) AS failed,
  min(CASE WHEN is_last THEN cause END) AS cause,
  min(CASE WHEN is_last THEN detail END) AS detail,
  min(CASE WHEN is_last AND host = '' THEN doubt END) AS doubt
FROM weighed
GROUP BY
  path_id, step, sender, object_type, object_name, object_qmgr, qmgr, hop, via, at_object_name,
  at_object_qmgr, snapshot_id, plan_id, happens, host, channel, reason, is_bound, is_delayed,
  is_rerouted
