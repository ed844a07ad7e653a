-- title: Each host's share of a queue's messages, and why. It reads the counts that
--   `clwl route` stores, so its speed does not depend on the number of messages
-- row: a queue, a queue manager that chose, a day, a stretch of time in which its choice was the
--   same, and a host. An idle host has a row too
-- column object_type: QUEUE or TOPIC
-- column object_name: Name that the application used, as in traffic
-- column object_qmgr: Object queue manager named by the put; blank = none
-- column qmgr: Queue manager that chose. For a forwarded put, this is the gateway
-- column hop: Hop of that choice; 1 = the application's put
-- column via: How the put reaches qmgr, as in route_plans
-- column at_object_name: Object that is put to on qmgr
-- column at_object_qmgr: Object queue manager of that put; blank = none
-- column queue: That object after name resolution
-- column put_date: Date of the puts, in the lake's time zone
-- column starts_at: Start of the stretch or of the day, whichever is later, in put time
-- column ends_at: End of the stretch or of the day, whichever is earlier. It is exclusive.
--   Snapshots without messages can leave a gap before the next stretch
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
-- column share: messages, as a fraction of all from starts_at to ends_at
-- column expected_share: Long-run share by the rules and CLWLWGHT, ignoring CLWLMRUC; 0 without
--   a plan
-- column rule: Number of the rule that eliminated the host; null = none did
-- column reason_kind: eliminated, refused, only_route, weights, bound, catching_up, moved,
--   shared_channels, recently_used or unknown
-- column reason: Why the host got this share, such as "channel TO.LDN2 is RETRYING"
-- column changed_at: Start of the stretch, which can be on an earlier day
-- column change: What changed then, for any host. Only the stretch's first day with messages has
--   it; null = a later day, or no earlier choice is known
-- column has_changed: True if something changed for this host
-- column cause: Kind of root cause for its largest group of waiting or failed messages; null = none
-- column detail: What is wrong with that group
-- column first_put: Earliest put_time of the host's messages; null = none
-- column last_put: Latest put_time
WITH sliced AS (
  -- The engines plan a view again wherever it is named, so each step below reads only the one before.
  -- A host can only have caught up when another gets its first message. Cutting the counts into
  -- slices at those times leaves a few rows a day, and keeps all that the later steps need.
  SELECT
    chooser, object_type, object_name, object_qmgr, qmgr, hop, via, at_object_name, at_object_qmgr,
    snapshot_id, plan_id, happens, is_rerouted, host, reason, cause, detail, doubt, put_date,
    CASE WHEN put_time = cut_at THEN cut_at ELSE cut_at + INTERVAL 10 MINUTE END AS slice,
    sum(messages) AS messages, sum(balanced) AS balanced, sum(bound) AS bound,
    sum(delayed) AS delayed, sum(rerouted) AS rerouted, sum(forwarded) AS forwarded,
    sum(arrived) AS arrived, sum(waiting) AS waiting, sum(failed) AS failed, sum(unknown) AS unknown,
    max(put_time) AS last_time, min(first_put) AS first_put, max(last_put) AS last_put
  FROM (
    SELECT *, max(CASE WHEN is_earliest THEN put_time END) OVER (
      PARTITION BY chooser, snapshot_id ORDER BY put_time
    ) AS cut_at
    FROM choice_intervals
  ) AS n
  GROUP BY 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16, 17, 18, 19, 20
),
timed AS (
  -- A snapshot that events have derived has no rows of its own in queue_managers.
  SELECT s.snapshot_id, s.valid_from, v.valid_until, v.snapshot_id IS NOT NULL AS is_in_use,
    max(CASE WHEN s.changed_tables IS NULL AND v.snapshot_id IS NOT NULL THEN s.valid_from END)
      OVER (ORDER BY s.valid_from) AS captured_at
  FROM snapshots AS s
  LEFT JOIN snapshot_periods AS v ON v.snapshot_id = s.snapshot_id
),
planned AS (
  SELECT
    n.*, t.valid_from, t.valid_until, t.capture_id, p.plan_id AS stored_plan,
    p.resolved_object, p.bind_default, h.standings,
    -- A gateway's own instance takes the messages. Such a plan is not stored.
    p.plan_id IS NULL AND n.hop > 1 AND n.host = n.qmgr AS stays,
    -- The first row stands for its snapshot. A message that has waited can have a later one's plan.
    row_number() OVER (
      PARTITION BY n.chooser, n.snapshot_id
      ORDER BY p.plan_id IS NULL, n.is_rerouted, n.plan_id, n.host, n.slice
    ) = 1 AS leads
  FROM sliced AS n
  LEFT JOIN route_plans AS p ON p.plan_id = n.plan_id
  LEFT JOIN (
    SELECT plan_id, md5(CAST(array_sort(array_agg(host || ': ' || standing)) AS STRING)) AS standings
    FROM plan_hosts
    WHERE is_on_path
    GROUP BY plan_id
  ) AS h ON h.plan_id = n.plan_id
  LEFT JOIN (
    SELECT *, max(CASE WHEN is_in_use AND valid_from = captured_at THEN snapshot_id END)
      OVER (PARTITION BY captured_at) AS capture_id
    FROM timed
  ) AS t ON t.snapshot_id = n.snapshot_id
  -- The paths of a snapshot that was corrected away remain, without messages.
  WHERE (n.happens OR p.plan_id IS NOT NULL) AND (n.messages > 0 OR t.is_in_use)
),
compared AS (
  SELECT
    *,
    leads AND coalesce(lag(choice) OVER in_order <> choice, true) AS opens,
    lag(stays) OVER in_order AS stayed,
    lag(doubt) OVER in_order AS previous_doubt,
    lag(stored_plan) OVER in_order AS previous_plan,
    lag(bind_default) OVER in_order AS previous_bind_default
  FROM (
    SELECT
      p.*, q.clwlmruc,
      concat_ws(
        '|', p.standings, p.resolved_object, p.bind_default, CAST(p.stays AS STRING),
        CAST(p.doubt IS NULL AS STRING)
      ) AS choice
    FROM planned AS p
    LEFT JOIN (
      SELECT snapshot_id, qmgr, min(clwlmruc) AS clwlmruc
      FROM queue_managers
      WHERE observer IN ('*', qmgr)
      GROUP BY snapshot_id, qmgr
    ) AS q ON q.snapshot_id = p.capture_id AND q.qmgr = p.qmgr
  ) AS c
  WINDOW in_order AS (PARTITION BY chooser, leads ORDER BY valid_from NULLS FIRST, snapshot_id)
),
numbered AS (
  SELECT
    *,
    sum(CASE WHEN opens THEN 1 ELSE 0 END) OVER (
      PARTITION BY chooser ORDER BY valid_from NULLS FIRST, snapshot_id
    ) AS stretch,
    max(resolved_object) OVER (PARTITION BY chooser) AS any_queue
  FROM compared
),
stretches AS (
  SELECT
    chooser, object_type, object_name, object_qmgr, qmgr, hop, via, at_object_name, at_object_qmgr,
    stretch, put_date, slice, host, reason, cause, detail, doubt, messages, balanced, bound, delayed,
    rerouted, forwarded, arrived, waiting, failed, unknown, last_time, first_put, last_put, clwlmruc,
    snapshot_id AS own_snapshot,
    max(CASE WHEN opens THEN snapshot_id END) OVER one_stretch AS snapshot_id,
    max(CASE WHEN opens THEN stored_plan END) OVER one_stretch AS plan_id,
    max(CASE WHEN opens THEN previous_plan END) OVER one_stretch AS previous_plan_id,
    max(CASE WHEN opens AND stays THEN any_queue WHEN opens THEN resolved_object END)
      OVER one_stretch AS queue,
    max(opens AND stays) OVER one_stretch AS is_kept,
    -- The first capture also serves earlier puts.
    least(min(valid_from) OVER one_stretch, min(first_put) OVER one_stretch) AS began_at,
    CASE WHEN NOT max(valid_until IS NULL) OVER one_stretch
      THEN max(valid_until) OVER one_stretch END AS ended_at,
    max(CASE
      WHEN NOT opens THEN NULL
      WHEN stays AND NOT stayed THEN qmgr || ': its local queue takes every message'
      WHEN stayed THEN qmgr || ': its local queue no longer takes every message'
      WHEN doubt IS NOT NULL AND stayed IS NOT NULL THEN 'unknown: ' || doubt
      WHEN previous_doubt IS NOT NULL THEN 'the route is known (before, ' || previous_doubt || ')'
    END) OVER one_stretch AS whole_change,
    max(CASE
      WHEN NOT opens THEN NULL
      WHEN bind_default <> previous_bind_default THEN 'DEFBIND is ' || bind_default
      WHEN previous_plan IS NOT NULL THEN 'the name resolves to ' || resolved_object
    END) OVER one_stretch AS other_change,
    sum(waiting + failed) OVER (PARTITION BY chooser, stretch, put_date, host, cause) AS harmed,
    row_number() OVER (PARTITION BY chooser, stretch, put_date, slice ORDER BY host) = 1
      AS leads_slice,
    row_number() OVER (PARTITION BY chooser, snapshot_id, put_date ORDER BY slice) = 1 AS leads_day
  FROM numbered
  WINDOW one_stretch AS (PARTITION BY chooser, stretch)
),
parts AS (
  -- Besides its own counts, one row of a slice fetches the hosts of the plan and of the plan before,
  -- so that idle hosts get rows. One row of a day fetches the turns of all queues on its channels.
  SELECT
    s.*, p.part,
    CASE p.part WHEN 'now' THEN s.plan_id WHEN 'before' THEN s.previous_plan_id END AS hosts_of,
    CASE p.part WHEN 'turns' THEN s.plan_id END AS turns_of,
    CASE WHEN p.part = 'own' THEN 1 ELSE 0 END AS own
  FROM (
    SELECT *, row_number() OVER (
      PARTITION BY chooser, stretch, put_date, host ORDER BY harmed, cause, detail
    ) AS harm_rank
    FROM stretches
  ) AS s
  CROSS JOIN (VALUES ('own'), ('now'), ('before'), ('turns')) AS p (part)
  WHERE CASE p.part WHEN 'own' THEN s.messages > 0 WHEN 'turns' THEN s.leads_day ELSE s.leads_slice END
),
hosts AS (
  SELECT
    s.chooser, s.object_type, s.object_name, s.object_qmgr, s.qmgr, s.hop, s.via, s.at_object_name,
    s.at_object_qmgr, s.stretch, s.snapshot_id, s.plan_id, s.previous_plan_id, s.queue, s.is_kept,
    s.began_at, s.ended_at, s.whole_change, s.other_change, s.put_date, s.slice,
    coalesce(h.host, t.host, s.host) AS host,
    max(CASE WHEN s.part = 'now' THEN h.rule END) AS rule,
    max(CASE WHEN s.part = 'now' THEN h.expected_share ELSE 0e0 END) AS expected_share,
    max(CASE WHEN s.part = 'now' THEN h.channels ELSE 0 END) AS channels,
    max(CASE WHEN s.part = 'now' THEN h.weight END) AS weight,
    max(CASE WHEN s.part = 'now' THEN h.is_weighted ELSE false END) AS is_weighted,
    max(CASE WHEN s.part = 'now' THEN h.obstacle END) AS obstacle,
    max(CASE WHEN s.part = 'now' THEN h.standing END) AS standing,
    max(CASE WHEN s.part = 'before' THEN h.expected_share > 0 ELSE false END) AS was_route,
    max(CASE WHEN s.part = 'before' THEN h.rule END) AS previous_rule,
    max(CASE WHEN s.part = 'before' THEN h.obstacle END) AS previous_obstacle,
    max(CASE WHEN s.part = 'before' THEN h.standing END) AS previous_standing,
    min(s.clwlmruc) AS clwlmruc,
    coalesce(sum(t.turns), 0) AS turns,
    sum(s.own * s.messages) AS messages, sum(s.own * s.balanced) AS balanced,
    sum(s.own * s.bound) AS bound, sum(s.own * s.delayed) AS delayed,
    sum(s.own * s.rerouted) AS rerouted, sum(s.own * s.forwarded) AS forwarded,
    sum(s.own * s.arrived) AS arrived, sum(s.own * s.waiting) AS waiting,
    sum(s.own * s.failed) AS failed, sum(s.own * s.unknown) AS unknown,
    max(s.own * s.reason) AS reason_code,
    min(CASE WHEN s.own = 1 THEN s.doubt END) AS doubt,
    max(CASE WHEN s.own = 1 AND s.cause IS NOT NULL THEN s.harm_rank END) AS harm_rank,
    max_by(s.cause, CASE WHEN s.own = 1 AND s.cause IS NOT NULL THEN s.harm_rank END) AS cause,
    max_by(s.detail, CASE WHEN s.own = 1 AND s.cause IS NOT NULL THEN s.harm_rank END) AS detail,
    max(s.last_time) AS last_time,
    min(CASE WHEN s.own = 1 THEN s.first_put END) AS first_put,
    max(CASE WHEN s.own = 1 THEN s.last_put END) AS last_put
  FROM parts AS s
  LEFT JOIN (SELECT * FROM plan_hosts WHERE is_on_path) AS h ON h.plan_id = s.hosts_of
  LEFT JOIN (
    SELECT DISTINCT plan_id, dest_qmgr, CASE WHEN is_local THEN '' ELSE channel END AS channel
    FROM route_candidates
    WHERE eliminated_by IS NULL
  ) AS r ON r.plan_id = s.turns_of
  LEFT JOIN channel_turns AS t
    ON t.snapshot_id = s.own_snapshot AND t.put_date = s.put_date AND t.qmgr = s.qmgr
    AND t.host = r.dest_qmgr AND t.channel = r.channel
  WHERE s.own = 1 OR coalesce(h.host, t.host) IS NOT NULL
  GROUP BY 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16, 17, 18, 19, 20, 21, 22
),
changed AS (
  SELECT
    *,
    CASE
      WHEN plan_id IS NULL OR previous_plan_id IS NULL
        OR (standing IS NOT DISTINCT FROM previous_standing) THEN NULL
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
    END AS change_rank,
    dense_rank() OVER (PARTITION BY chooser, host, is_route ORDER BY stretch) < stretch AS was_out,
    sum(CASE WHEN is_route THEN balanced ELSE 0 END) OVER one_host AS host_balanced,
    sum(turns) OVER one_host AS host_turns,
    min(CASE WHEN balanced > 0 THEN slice END) OVER one_host AS first_turn
  FROM (
    SELECT
      *,
      expected_share > 0 AND host <> '' AS is_route,
      was_route AND expected_share = 0 AS is_lost,
      expected_share > 0 AND NOT was_route AS is_gained,
      coalesce(obstacle = previous_obstacle, false) AS has_same_obstacle,
      -- Ranks, priorities and CLWLUSEQ depend on the other hosts: a standby leaves when one returns.
      coalesce(rule, previous_rule, 0) IN (3, 4, 6, 13, 14) AS is_relative
    FROM hosts
  ) AS h
  WINDOW one_host AS (PARTITION BY chooser, stretch, host)
),
summed AS (
  -- Each slice has all hosts of the plan, so its sums are those of the stretch.
  SELECT
    *,
    coalesce(CASE WHEN is_route THEN expected_share END
      / sum(CASE WHEN is_route THEN expected_share END) OVER one_slice, 0e0) AS fair_share,
    sum(channels) OVER one_slice AS all_channels,
    sum(weight) OVER one_slice AS all_weight,
    sum(host_balanced) OVER one_slice AS all_balanced,
    sum(host_turns) OVER one_slice AS all_turns,
    count(CASE WHEN is_route THEN host END) OVER one_slice AS routes,
    count(CASE WHEN NOT is_route THEN obstacle END) OVER one_slice AS obstacles,
    max(is_weighted) OVER one_slice AS has_weights,
    sum(CASE WHEN host <> qmgr THEN channels END) OVER one_slice > min(clwlmruc) OVER one_slice
      AS is_limited,
    -- Hosts that are ahead get nothing until the others have caught up with them.
    CASE WHEN NOT max(is_route AND first_turn IS NULL) OVER one_slice
      THEN max(CASE WHEN is_route THEN first_turn END) OVER one_slice END AS all_used_at,
    count(change) OVER one_slice AS changes,
    first_value(change) OVER (
      PARTITION BY chooser, stretch, put_date, slice ORDER BY change IS NULL, change_rank, host
    ) AS main_change
  FROM changed
  WINDOW one_slice AS (PARTITION BY chooser, stretch, put_date, slice)
),
tested AS (
  -- Queues that share channels skew each other, but leave the channels' totals as weighted. So a
  -- host that exceeds its share in both was behind. Without weights, MQ keeps no such account.
  SELECT
    *,
    coalesce(
      has_weights AND is_route AND NOT coalesce(is_limited, false)
        AND (was_out OR all_used_at IS NOT NULL)
        AND host_balanced - fair_share * all_balanced > leeway
        AND host_turns - fair_share * all_turns > leeway,
      false
    ) AS is_behind,
    -- Other queues can take a host's turns, but then its channel is used.
    has_weights AND is_route AND host_turns = 0 AND fair_share * all_balanced > leeway AS is_ahead
  -- Taking turns leaves a host up to this many messages from its share. A host can be exactly that
  -- far from it, so the last term keeps an engine's rounding from deciding the reason.
  FROM (SELECT *, channels + fair_share * all_channels + 1e-6 AS leeway FROM summed) AS s
),
phases AS (
  -- A stretch is divided where the catching up ends.
  SELECT
    *,
    min(CASE WHEN is_behind THEN host END) OVER one_stretch AS host_behind,
    CASE WHEN max(is_behind) OVER one_stretch AND all_used_at < max(last_time) OVER one_stretch
      THEN all_used_at + INTERVAL 10 MINUTE END AS caught_up_at
  FROM tested
  WHERE put_date IS NOT NULL
  WINDOW one_stretch AS (PARTITION BY chooser, stretch)
),
received AS (
  SELECT
    chooser, object_type, object_name, object_qmgr, qmgr, hop, via, at_object_name, at_object_qmgr,
    stretch, snapshot_id, plan_id, queue, is_kept, began_at, ended_at, whole_change, other_change,
    put_date, host, rule, weight, obstacle, standing, change, expected_share, is_route, all_weight,
    routes, obstacles, changes, main_change, host_behind, caught_up_at,
    coalesce(slice >= caught_up_at, false) AS is_caught_up,
    max(fair_share) AS fair_share, max(leeway) AS leeway, max(is_behind) AS is_behind,
    max(is_ahead) AS is_ahead, max(is_limited) AS is_limited,
    max(all_turns > all_balanced) AS shares_turns,
    {count} AS messages,
    sum(arrived) AS arrived, sum(waiting) AS waiting, sum(failed) AS failed, sum(unknown) AS unknown,
    CAST(sum(forwarded) AS BIGINT) AS forwarded, CAST(sum(bound) AS BIGINT) AS bound,
    CAST(sum(delayed) AS BIGINT) AS delayed, CAST(sum(rerouted) AS BIGINT) AS rerouted,
    max(reason_code) AS reason_code, min(doubt) AS doubt,
    max_by(cause, harm_rank) AS cause, max_by(detail, harm_rank) AS detail,
    min(first_put) AS first_put, max(last_put) AS last_put
  FROM phases
  GROUP BY
    1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16, 17, 18, 19, 20, 21, 22, 23, 24, 25, 26, 27,
    28, 29, 30, 31, 32, 33, 34, 35
),
measured AS (
  SELECT
    *,
    sum(messages) OVER one_row AS all_messages,
    sum(bound) OVER one_row AS all_bound,
    sum(rerouted) OVER one_row AS all_rerouted,
    min(first_put) OVER one_row AS earliest_put,
    max(is_ahead) OVER one_row AS has_host_ahead,
    abs(messages - fair_share * sum(CASE WHEN host <> '' THEN messages END) OVER one_row) AS deviation,
    put_date = min(put_date) OVER (PARTITION BY chooser, stretch, is_caught_up) AS is_first_day
  FROM received
  WINDOW one_row AS (PARTITION BY chooser, stretch, is_caught_up, put_date)
),
judged AS (
  SELECT
    *,
    CASE WHEN is_caught_up THEN caught_up_at ELSE began_at END AS changed_at,
    date_trunc('DAY', earliest_put) AS day_start,
    -- A day can have 23 or 25 hours.
    date_trunc('DAY', earliest_put) + INTERVAL 36 HOUR AS next_noon,
    CASE
      WHEN host = '' THEN CASE WHEN doubt IS NOT NULL AND failed = 0 THEN 'unknown' ELSE 'refused' END
      WHEN is_kept THEN CASE WHEN host = qmgr THEN 'only_route' ELSE 'eliminated' END
      WHEN plan_id IS NULL THEN 'unknown'
      WHEN rule IS NOT NULL OR standing IS NULL THEN 'eliminated'
      WHEN NOT is_route THEN 'refused'
      WHEN host_behind IS NOT NULL AND NOT is_caught_up THEN 'catching_up'
      WHEN deviation <= greatest(leeway, 0.01 * all_messages)
        THEN CASE WHEN routes = 1 OR weight IS NULL THEN 'only_route' ELSE 'weights' END
      WHEN 2 * abs(bound - fair_share * all_bound) >= deviation THEN 'bound'
      WHEN all_rerouted > 0 THEN 'moved'
      WHEN is_limited THEN 'recently_used'
      WHEN has_host_ahead THEN 'catching_up'
      WHEN shares_turns THEN 'shared_channels'
      WHEN all_bound > 0 THEN 'bound'
      ELSE 'unknown'
    END AS reason_kind
  FROM measured
  WHERE all_messages > 0 AND (host <> '' OR messages > 0 OR expected_share > 0)
)
SELECT
  j.object_type, j.object_name, j.object_qmgr, j.qmgr, j.hop, j.via, j.at_object_name,
  j.at_object_qmgr, j.queue, j.put_date,
  greatest(j.changed_at, j.day_start) AS starts_at,
  least(
    CASE WHEN NOT j.is_caught_up THEN j.caught_up_at END, j.ended_at, date_trunc('DAY', j.next_noon)
  ) AS ends_at,
  j.snapshot_id, j.plan_id,
  nullif(j.host, '') AS host,
  j.messages, j.arrived, j.waiting, j.failed, j.unknown, j.forwarded, j.bound, j.delayed, j.rerouted,
  j.messages / CAST(j.all_messages AS DOUBLE) AS share,
  CASE WHEN j.is_kept AND j.host = j.qmgr THEN 1e0 ELSE j.expected_share END AS expected_share,
  j.rule, j.reason_kind,
  concat_ws(
    '; ',
    CASE
      WHEN j.host = '' AND j.reason_kind = 'unknown' THEN 'unknown: ' || j.doubt
      WHEN j.host = ''
        THEN concat_ws(' ', 'puts fail with', CAST(nullif(j.reason_code, 0) AS STRING), r.reason_name)
      WHEN j.is_kept THEN 'messages from a cluster channel stay on the local queue of ' || j.qmgr
      WHEN j.plan_id IS NULL THEN 'the plan of this choice is not stored'
      WHEN j.standing IS NULL THEN 'not a candidate'
      WHEN NOT j.is_route THEN j.obstacle
      WHEN j.weight IS NULL THEN j.standing
      WHEN j.routes > 1
        THEN 'CLWLWGHT ' || CAST(j.weight AS STRING) || ' of ' || CAST(j.all_weight AS STRING)
      WHEN j.obstacles > 0 THEN 'the only route left'
      ELSE 'the only route'
    END,
    CASE WHEN j.is_route AND j.weight IS NOT NULL THEN j.obstacle END,
    CASE
      WHEN j.reason_kind = 'bound' THEN 'handles or groups had bound ' || CAST(j.all_bound AS STRING)
        || ' of ' || CAST(j.all_messages AS STRING) || ' messages, ' || CAST(j.bound AS STRING) || ' to it'
      WHEN j.reason_kind = 'catching_up' AND j.is_behind THEN 'catching up after missing its turns'
      WHEN j.reason_kind = 'catching_up' THEN coalesce(j.host_behind, 'a host') || ' is catching up'
      WHEN j.reason_kind = 'moved' THEN 'a wait or the records of MQ decided the route of '
        || CAST(j.all_rerouted AS STRING) || ' of ' || CAST(j.all_messages AS STRING) || ' messages'
      WHEN j.reason_kind = 'recently_used' THEN 'CLWLMRUC keeps to the most recently used channels'
      WHEN j.reason_kind = 'shared_channels' THEN 'other puts take turns on the same channels'
      WHEN j.reason_kind = 'unknown' AND j.is_route THEN 'the weights do not explain this share'
      WHEN j.is_route THEN NULL
      WHEN j.bound > 0 THEN 'handles or groups still bound ' || CAST(j.bound AS STRING) || ' to it'
      WHEN j.rerouted > 0 THEN 'a wait or the records of MQ still took ' || CAST(j.rerouted AS STRING) || ' to it'
    END
  ) AS reason,
  j.changed_at,
  CASE
    WHEN NOT j.is_first_day THEN NULL
    WHEN j.is_caught_up THEN j.host_behind || ': caught up'
    WHEN j.whole_change IS NOT NULL THEN j.whole_change
    WHEN j.changes > 1 THEN j.main_change || ', and ' || CAST(j.changes - 1 AS STRING) || ' more'
    WHEN j.changes = 1 THEN j.main_change
    ELSE j.other_change
  END AS change,
  j.is_first_day AND CASE
    WHEN j.is_caught_up THEN j.is_behind
    ELSE j.change IS NOT NULL OR j.whole_change IS NOT NULL
  END AS has_changed,
  nullif(j.cause, '') AS cause,
  nullif(j.detail, '') AS detail,
  j.first_put, j.last_put
FROM judged AS j
LEFT JOIN reason_names AS r ON r.reason = nullif(j.reason_code, 0)
