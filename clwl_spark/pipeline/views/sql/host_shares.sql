-- title: Each host's share of a queue's messages, and why. It reads the counts that
--   `clwl route --hops` stores, so its speed does not depend on the number of messages
-- row: a queue, a queue manager that chose, a stretch of time in which its choice was the same, and
--   a host. An idle host has a row too
-- column object_type: QUEUE or TOPIC
-- column object_name: Name that the application used, as in traffic
-- column object_qmgr: Object queue manager named by the put; blank = none
-- column qmgr: Queue manager that chose. For a forwarded put, this is the gateway
-- column hop: Hop of that choice; 1 = the application's put
-- column via: How the put reaches qmgr, as in route_plans
-- column at_object_name: Object that is put to on qmgr
-- column at_object_qmgr: Object queue manager of that put; blank = none
-- column queue: That object after name resolution
-- column starts_at: Start of the stretch, in put time
-- column ends_at: Its end, which is exclusive; null = it lasts. Snapshots without messages can
--   leave a gap before the next stretch
-- column snapshot_id: First snapshot with this choice
-- column plan_id: Its plan (route_plans and route_candidates); null = none is stored
-- column host: Queue manager that was chosen, or could have been; null = the put failed on qmgr
-- column messages: Messages for which qmgr chose the host, once waits and MQ's records are applied
-- column arrived: Those that arrived, also late. Each end counts at the message's last choice, so
--   this and the next three columns add up to traffic
-- column waiting: Those that still wait
-- column failed: Those that failed, on qmgr, on the way or on the host
-- column unknown: Those whose end is not known, and publications without a subscriber
-- column forwarded: Those for which the host chose again. Their ends are in its own rows
-- column bound: Messages that an open handle or a group had bound to the host
-- column delayed: Messages that waited before they reached it
-- column rerouted: Messages whose route was chosen after a wait, or corrected by MQ's records
-- column share: messages, as a fraction of the stretch's
-- column expected_share: Long-run share by the rules and CLWLWGHT, ignoring CLWLMRUC; 0 without
--   a plan
-- column rule: Number of the rule that eliminated the host; null = none did
-- column reason_kind: eliminated, refused, only_route, weights, bound, catching_up, moved,
--   shared_channels, recently_used or unknown
-- column reason: Why the host got this share, such as "channel TO.LDN2 is RETRYING"
-- column change: What changed at starts_at, for any host; null = no earlier choice is known
-- column has_changed: True if something changed for this host
-- column cause: Kind of root cause for its largest group of waiting or failed messages; null = none
-- column detail: What is wrong with that group
-- column first_put: Earliest put_time of the host's messages; null = none
-- column last_put: Latest put_time
WITH counted AS (
  SELECT s.stretch, n.*
  FROM choice_intervals AS n
  JOIN choice_stretches AS s ON s.chooser = n.chooser AND s.snapshot_id = n.snapshot_id
),
shared_turns AS (
  SELECT s.chooser, s.stretch, t.host, sum(t.turns) AS turns
  FROM choice_stretches AS s
  JOIN (
    SELECT DISTINCT plan_id, dest_qmgr, channel FROM route_candidates WHERE eliminated_by IS NULL
  ) AS r ON r.plan_id = s.plan_id
  JOIN channel_turns AS t
    ON t.snapshot_id = s.snapshot_id AND t.qmgr = s.qmgr AND t.host = r.dest_qmgr
    AND t.channel = r.channel
  GROUP BY s.chooser, s.stretch, t.host
),
own_turns AS (
  SELECT
    chooser, stretch, host,
    sum(balanced) AS balanced,
    min(CASE WHEN balanced > 0 THEN put_time END) AS first_turn,
    max(put_time) AS last_time
  FROM counted
  GROUP BY chooser, stretch, host
),
hosts AS (
  SELECT
    coalesce(h.chooser, o.chooser) AS chooser,
    coalesce(h.stretch, o.stretch) AS stretch,
    coalesce(h.host, o.host) AS host,
    h.rule, h.weight, h.is_weighted, h.obstacle, h.standing, h.was_out, h.change, h.change_rank,
    coalesce(h.expected_share, 0e0) AS expected_share,
    coalesce(h.channels, 0) AS channels,
    coalesce(h.expected_share > 0 AND h.host <> '', false) AS is_route,
    CASE WHEN h.expected_share > 0 THEN coalesce(o.balanced, 0) ELSE 0 END AS balanced,
    -- A local instance has no channel, so only this queue's turns are known.
    CASE WHEN h.expected_share > 0 THEN coalesce(t.turns, o.balanced, 0) ELSE 0 END AS turns,
    o.first_turn, o.last_time
  FROM stretch_hosts AS h
  LEFT JOIN shared_turns AS t ON t.chooser = h.chooser AND t.stretch = h.stretch AND t.host = h.host
  FULL JOIN own_turns AS o ON o.chooser = h.chooser AND o.stretch = h.stretch AND o.host = h.host
),
summed AS (
  SELECT
    *,
    coalesce(CASE WHEN is_route THEN expected_share END
      / sum(CASE WHEN is_route THEN expected_share END) OVER one_stretch, 0e0) AS fair_share,
    sum(channels) OVER one_stretch AS all_channels,
    sum(weight) OVER one_stretch AS all_weight,
    sum(balanced) OVER one_stretch AS all_balanced,
    sum(turns) OVER one_stretch AS all_turns,
    count(CASE WHEN is_route THEN host END) OVER one_stretch AS routes,
    count(CASE WHEN NOT is_route THEN obstacle END) OVER one_stretch AS obstacles,
    max(is_weighted) OVER one_stretch AS has_weights,
    -- Hosts that are ahead get nothing until the others have caught up with them.
    CASE WHEN NOT max(is_route AND first_turn IS NULL) OVER one_stretch
      THEN max(CASE WHEN is_route THEN first_turn END) OVER one_stretch END AS all_used_at,
    max(last_time) OVER one_stretch AS last_used_at,
    count(change) OVER one_stretch AS changes,
    first_value(change) OVER (PARTITION BY chooser, stretch ORDER BY change IS NULL, change_rank, host)
      AS main_change
  FROM hosts
  WINDOW one_stretch AS (PARTITION BY chooser, stretch)
),
tested AS (
  -- Queues that share channels skew each other, but leave the channels' totals as weighted. So a
  -- host that exceeds its share in both was behind. Without weights, MQ keeps no such account.
  SELECT
    *,
    coalesce(
      has_weights AND is_route AND (was_out OR all_used_at IS NOT NULL)
        AND balanced - fair_share * all_balanced > leeway AND turns - fair_share * all_turns > leeway,
      false
    ) AS is_behind,
    -- Other queues can take a host's turns, but then its channel is used.
    is_route AND balanced = 0 AND fair_share * all_balanced - turns > leeway AS is_left_out
  -- Taking turns leaves a host up to this many messages from its share.
  FROM (SELECT *, channels + fair_share * all_channels AS leeway FROM summed) AS s
),
phases AS (
  -- A stretch is divided where the catching up ends.
  SELECT t.*, p.is_caught_up
  FROM (
    SELECT
      *,
      min(CASE WHEN is_behind THEN host END) OVER one_stretch AS host_behind,
      CASE WHEN max(is_behind) OVER one_stretch AND all_used_at < last_used_at
        THEN all_used_at + INTERVAL 10 MINUTE END AS caught_up_at
    FROM tested
    WINDOW one_stretch AS (PARTITION BY chooser, stretch)
  ) AS t
  CROSS JOIN (VALUES (false), (true)) AS p (is_caught_up)
  WHERE t.caught_up_at IS NOT NULL OR NOT p.is_caught_up
),
received AS (
  SELECT
    p.chooser, p.stretch, p.is_caught_up, p.host, p.rule, p.weight, p.obstacle, p.standing, p.change,
    p.expected_share, p.is_route, p.is_left_out, p.fair_share, p.all_weight, p.all_balanced, p.all_turns,
    p.routes, p.obstacles, p.has_weights, p.changes, p.main_change, p.leeway, p.is_behind,
    p.host_behind, p.caught_up_at,
    CAST(coalesce(sum(n.messages), 0) AS BIGINT) AS messages,
    coalesce(sum(n.arrived), 0e0) AS arrived,
    coalesce(sum(n.waiting), 0e0) AS waiting,
    coalesce(sum(n.failed), 0e0) AS failed,
    coalesce(sum(n.unknown), 0e0) AS unknown,
    CAST(coalesce(sum(n.forwarded), 0) AS BIGINT) AS forwarded,
    CAST(coalesce(sum(n.bound), 0) AS BIGINT) AS bound,
    CAST(coalesce(sum(n.delayed), 0) AS BIGINT) AS delayed,
    CAST(coalesce(sum(n.rerouted), 0) AS BIGINT) AS rerouted,
    max(n.reason) AS reason_code,
    max_by(n.cause, n.harm_rank) AS cause,
    max_by(n.detail, n.harm_rank) AS detail,
    min(n.first_put) AS first_put,
    max(n.last_put) AS last_put
  FROM phases AS p
  LEFT JOIN (
    SELECT
      *,
      CASE WHEN cause IS NOT NULL THEN row_number() OVER (
        PARTITION BY chooser, stretch, host ORDER BY harmed, cause, detail
      ) END AS harm_rank
    FROM (
      SELECT *, sum(waiting + failed) OVER (PARTITION BY chooser, stretch, host, cause) AS harmed
      FROM counted
    ) AS c
  ) AS n
    ON n.chooser = p.chooser AND n.stretch = p.stretch AND n.host = p.host
    AND p.is_caught_up = coalesce(n.put_time >= p.caught_up_at, false)
  GROUP BY
    p.chooser, p.stretch, p.is_caught_up, p.host, p.rule, p.weight, p.obstacle, p.standing, p.change,
    p.expected_share, p.is_route, p.is_left_out, p.fair_share, p.all_weight, p.all_balanced, p.all_turns,
    p.routes, p.obstacles, p.has_weights, p.changes, p.main_change, p.leeway, p.is_behind,
    p.host_behind, p.caught_up_at
),
measured AS (
  SELECT
    *,
    sum(messages) OVER one_phase AS all_messages,
    sum(bound) OVER one_phase AS all_bound,
    sum(rerouted) OVER one_phase AS all_rerouted,
    min(first_put) OVER one_phase AS earliest_put,
    max(is_left_out) OVER one_phase AS has_unused_route,
    abs(messages - fair_share * sum(CASE WHEN host <> '' THEN messages END) OVER one_phase) AS deviation
  FROM received
  WINDOW one_phase AS (PARTITION BY chooser, stretch, is_caught_up)
),
judged AS (
  SELECT
    m.*, s.object_type, s.object_name, s.object_qmgr, s.qmgr, s.hop, s.via, s.at_object_name,
    s.at_object_qmgr, s.queue, s.snapshot_id, s.plan_id, s.valid_from, s.ends_at, s.bind_default,
    s.previous_bind_default, s.previous_plan_id, s.is_kept, s.was_kept,
    'CLWLWGHT ' || CAST(m.weight AS STRING) || ' of ' || CAST(m.all_weight AS STRING) AS weights,
    CASE
      WHEN m.host = '' THEN 'refused'
      WHEN s.is_kept THEN CASE WHEN m.host = s.qmgr THEN 'only_route' ELSE 'eliminated' END
      WHEN s.plan_id IS NULL THEN 'unknown'
      WHEN m.rule IS NOT NULL OR m.standing IS NULL THEN 'eliminated'
      WHEN NOT m.is_route THEN 'refused'
      WHEN m.host_behind IS NOT NULL AND NOT m.is_caught_up THEN 'catching_up'
      WHEN m.deviation <= greatest(m.leeway, 0.01 * m.all_messages)
        THEN CASE WHEN m.routes = 1 OR m.weight IS NULL THEN 'only_route' ELSE 'weights' END
      WHEN 2 * abs(m.bound - m.fair_share * m.all_bound) >= m.deviation THEN 'bound'
      WHEN m.all_rerouted > 0 THEN 'moved'
      WHEN m.has_unused_route THEN 'recently_used'
      WHEN m.all_turns > m.all_balanced THEN 'shared_channels'
      WHEN m.all_bound > 0 THEN 'bound'
      ELSE 'unknown'
    END AS reason_kind
  FROM measured AS m
  JOIN choice_stretches AS s ON s.chooser = m.chooser AND s.stretch = m.stretch AND s.is_first
  WHERE m.all_messages > 0 AND (m.host <> '' OR m.messages > 0 OR m.expected_share > 0)
)
SELECT
  j.object_type, j.object_name, j.object_qmgr, j.qmgr, j.hop, j.via, j.at_object_name,
  j.at_object_qmgr, j.queue,
  -- The first capture also serves earlier puts.
  CASE WHEN j.is_caught_up THEN j.caught_up_at ELSE least(j.valid_from, j.earliest_put) END AS starts_at,
  CASE WHEN j.is_caught_up THEN j.ends_at ELSE coalesce(j.caught_up_at, j.ends_at) END AS ends_at,
  j.snapshot_id, j.plan_id,
  nullif(j.host, '') AS host,
  j.messages, j.arrived, j.waiting, j.failed, j.unknown, j.forwarded, j.bound, j.delayed, j.rerouted,
  j.messages / CAST(j.all_messages AS DOUBLE) AS share,
  CASE WHEN j.is_kept AND j.host = j.qmgr THEN 1e0 ELSE j.expected_share END AS expected_share,
  j.rule, j.reason_kind,
  concat_ws(
    '; ',
    CASE
      WHEN j.host = '' THEN concat_ws(' ', 'puts fail with', CAST(j.reason_code AS STRING), r.reason_name)
      WHEN j.is_kept THEN 'messages from a cluster channel stay on the local queue of ' || j.qmgr
      WHEN j.plan_id IS NULL THEN 'the plan of this choice is not stored'
      WHEN j.standing IS NULL THEN 'not a candidate'
      WHEN NOT j.is_route THEN j.obstacle
      WHEN j.weight IS NULL THEN j.standing
      WHEN j.routes > 1 THEN j.weights
      WHEN j.obstacles > 0 THEN 'the only route left'
      ELSE 'the only route'
    END,
    CASE WHEN j.is_route AND j.weight IS NOT NULL THEN j.obstacle END,
    CASE
      WHEN j.reason_kind = 'bound' THEN 'handles or groups had bound ' || CAST(j.all_bound AS STRING)
        || ' of ' || CAST(j.all_messages AS STRING) || ' messages, ' || CAST(j.bound AS STRING) || ' to it'
      WHEN j.reason_kind = 'catching_up' AND j.is_behind THEN 'catching up after missing its turns'
      WHEN j.reason_kind = 'catching_up' THEN j.host_behind || ' is catching up'
      WHEN j.reason_kind = 'moved' THEN 'a wait or the records of MQ decided the route of '
        || CAST(j.all_rerouted AS STRING) || ' of ' || CAST(j.all_messages AS STRING) || ' messages'
      WHEN j.reason_kind = 'recently_used' THEN 'CLWLMRUC keeps to the most recently used channels'
        || CASE WHEN j.has_weights THEN ', or some are catching up' ELSE '' END
      WHEN j.reason_kind = 'shared_channels' THEN 'other puts take turns on the same channels'
      WHEN j.reason_kind = 'unknown' AND j.is_route THEN 'the weights do not explain this share'
      WHEN j.is_route THEN NULL
      WHEN j.bound > 0 THEN 'handles or groups still bound ' || CAST(j.bound AS STRING) || ' to it'
      WHEN j.rerouted > 0 THEN 'a wait or the records of MQ still took ' || CAST(j.rerouted AS STRING) || ' to it'
    END
  ) AS reason,
  CASE
    WHEN j.is_caught_up THEN j.host_behind || ': caught up'
    WHEN j.is_kept AND NOT j.was_kept THEN j.qmgr || ': its local queue takes every message'
    WHEN j.was_kept THEN j.qmgr || ': its local queue no longer takes every message'
    WHEN j.changes > 1 THEN j.main_change || ', and ' || CAST(j.changes - 1 AS STRING) || ' more'
    WHEN j.changes = 1 THEN j.main_change
    WHEN j.bind_default <> j.previous_bind_default THEN 'DEFBIND is ' || j.bind_default
    WHEN j.previous_plan_id IS NOT NULL THEN 'the name resolves to ' || j.queue
  END AS change,
  CASE
    WHEN j.is_caught_up THEN j.is_behind
    ELSE j.change IS NOT NULL OR coalesce(j.is_kept <> j.was_kept, false)
  END AS has_changed,
  nullif(j.cause, '') AS cause,
  nullif(j.detail, '') AS detail,
  j.first_put, j.last_put
FROM judged AS j
LEFT JOIN reason_names AS r ON r.reason = j.reason_code
