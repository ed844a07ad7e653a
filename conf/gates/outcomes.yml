# Gates for `clwl validate --outcomes`, which checks the results of routing.
# Rules can query outcome_counts, rejected_counts, message_words, ordered_words, plans, candidates,
# routes, ways, picks, accounts, rejected_days, message_offences and binding_offences. These are
# defined in clwl_spark/lakehouse/validate/outcomes.py. choice_counts is outcome_counts with the choices
# of gateways. disposition_counts sums the view
# dispositions_per_hour by day, sender and root cause. Rules can also query the lake's tables and views.
suite: outcomes
scope: outcomes
rules:
  - id: outcomes.once
    title: >-
      Every message has exactly one outcome or is rejected once. A publication has one outcome per
      copy.
    why: A message that is counted twice makes totals and shares wrong.
    remedy: >-
      Restore outcomes and rejected_messages with Delta time travel, and find out what else wrote to
      them.
    runs_on: any
    sql: |
      SELECT qmgr, put_seq, outcomes || ' outcomes and ' || rejects || ' rejects, expected '
        || COALESCE(copies, 1) || ' outcomes or one reject' AS detail
      FROM message_offences WHERE offence = 'wrong'
  - id: outcomes.lost
    title: Every message that a run processed has an outcome or was rejected.
    why: Routing never drops a message, so rows must have been deleted from outcomes.
    remedy: >-
      In a lake, restore outcomes with Delta time travel. DESCRIBE HISTORY shows who deleted the
      rows. To check filtered results with cw.check, pass partial=True.
    runs_on: any
    sql: |
      SELECT m.qmgr, m.put_seq, l.counted || ' messages have no outcome or reject, ' || w.counted
        || ' are not routed yet' AS detail
      FROM message_offences m JOIN accounts l ON l.figure = 'lost'
      JOIN accounts w ON w.figure = 'waiting'
      WHERE m.offence = 'lost' AND l.counted > w.counted
  - id: outcomes.waiting
    severity: warn
    title: Every message has been routed.
    why: Results do not include messages that arrived after the last run.
    remedy: Run clwl route --hops 8.
    runs_on: any
    sql: |
      SELECT counted AS messages, counted || ' messages arrived after the last run' AS detail
      FROM accounts WHERE figure = 'waiting' AND counted > 0
  - id: outcomes.stale
    severity: warn
    title: The outcomes reflect the current messages and snapshots.
    why: After late data or an unload, some predicted destinations may be wrong.
    remedy: Run clwl restate.
    runs_on: any
    sql: SELECT since, reason AS detail FROM stale_causes
  - id: outcomes.doubts
    severity: warn
    title: Nothing casts doubt on the counts.
    why: Some input is missing, unusable or contradicts the prediction, so failures may be hidden.
    remedy: Follow the advice in each row. The view doubts has their periods.
    runs_on: any
    # The three other kinds have their own gates.
    sql: |
      SELECT kind, since, NULLIF(qmgr, '') AS qmgr, detail || '. ' || remedy AS detail
      FROM period_doubts WHERE kind NOT IN ('STALE', 'NOT_ROUTED', 'REJECTED_PUTS')
  - id: outcomes.progress
    title: The messages that arrived, wait, failed or have an unknown end add up to the routed ones.
    why: Otherwise every summary counts some messages twice, or leaves them out.
    remedy: Run clwl restate --from DAY, which rebuilds the hops and counts from that day on.
    runs_on: any
    sql: |
      SELECT qmgr, day, messages || ' messages are counted as ' || counted AS detail
      FROM miscounted_messages
  - id: outcomes.orphan
    severity: warn
    title: Every outcome has a matching row in messages.
    why: Without that row, you cannot inspect the message or route it on another topology.
    remedy: Restore the messages, and keep them for as long as their outcomes.
    runs_on: any
    sql: |
      SELECT qmgr, put_seq, 'no such message' AS detail
      FROM message_offences WHERE offence = 'orphan'
  - id: messages.unique
    title: No message is repeated in messages.
    why: >-
      A message with the qmgr, put_seq, message_id and object of another one is counted twice.
      Without a message_id, all other columns must match too.
    remedy: >-
      If these are different puts, give each its own message_id or put_seq.
      If the source can deliver a message twice, use --set duplicates=reject.
    runs_on: any
    sql: |
      SELECT qmgr, put_seq, messages || ' messages' AS detail
      FROM message_offences WHERE offence = 'repeated'
  - id: outcomes.eliminated
    title: No outcome or later hop uses a candidate that a rule eliminated.
    why: If one does, the plans and outcomes are inconsistent and explanations will be wrong.
    remedy: Restore outcomes, paths, route_plans and route_candidates to the same point in time.
    runs_on: any
    sql: |
      SELECT o.qmgr, o.object_name, o.plan_id, o.dest_qmgr, o.channel,
        CASE WHEN MIN(e.eliminated_by) IS NULL THEN 'no candidate'
          ELSE 'eliminated by rule ' || MIN(e.eliminated_by) END AS detail
      FROM choice_counts o JOIN plans p ON p.plan_id = o.plan_id
      LEFT JOIN candidates k ON k.plan_id = o.plan_id AND k.eliminated_by IS NULL
        AND k.dest_qmgr = o.dest_qmgr AND k.dest_object = o.dest_object
        AND ((k.is_local AND o.is_local) OR (k.channel = o.channel AND k.cluster = o.cluster))
      LEFT JOIN candidates e ON e.plan_id = o.plan_id AND e.dest_qmgr = o.dest_qmgr
        AND e.dest_object = o.dest_object AND (o.is_local OR e.channel = o.channel)
      WHERE o.reason = 0 AND NOT o.bound AND p.kind IN ('QUEUE', 'QMGR', 'TOPIC')
        AND EXISTS (SELECT 1 FROM candidates c WHERE c.plan_id = o.plan_id)
        AND k.plan_id IS NULL
      GROUP BY o.qmgr, o.object_name, o.plan_id, o.dest_qmgr, o.channel
  - id: outcomes.plan
    title: Every outcome's plan and its candidates exist.
    why: Without them, clwl cannot explain why a message went where it did.
    remedy: Restore route_plans and route_candidates. Do not delete plans that outcomes refer to.
    runs_on: any
    sql: |
      SELECT o.qmgr, o.object_name, o.plan_id, SUM(o.outcomes) || ' outcomes' AS detail
      FROM choice_counts o LEFT JOIN plans p ON p.plan_id = o.plan_id
      WHERE p.plan_id IS NULL GROUP BY o.qmgr, o.object_name, o.plan_id
      UNION ALL
      SELECT o.qmgr, o.object_name, o.plan_id, SUM(o.outcomes)
        || ' outcomes, but no candidates' AS detail
      FROM choice_counts o JOIN plans p ON p.plan_id = o.plan_id
      WHERE p.kind IN ('QUEUE', 'QMGR', 'TOPIC') AND p.reason = 0
        AND NOT EXISTS (SELECT 1 FROM candidates k WHERE k.plan_id = o.plan_id)
      GROUP BY o.qmgr, o.object_name, o.plan_id
  - id: outcomes.ends
    # Bound messages are skipped: they follow the first message of their open or group.
    title: Every outcome matches its plan's reason code, destination and number of copies.
    why: If they differ, neither the plan nor the outcome can be trusted.
    remedy: Restore outcomes, paths, route_plans and route_candidates to the same point in time.
    runs_on: any
    sql: |
      WITH o AS (
        SELECT o.*, p.kind, p.reason AS planned, p.choices, p.resolved_object, p.resolved_qmgr,
          p.xmitq AS planned_xmitq
        FROM choice_counts o JOIN plans p ON p.plan_id = o.plan_id WHERE NOT o.bound)
      SELECT qmgr, object_name, plan_id, dest_qmgr, SUM(outcomes) || ' outcomes with reason '
        || reason || ', but the plan has ' || planned AS detail
      FROM o WHERE reason <> planned AND NOT (choices > 1 AND reason = 2270)
        AND NOT EXISTS (
          SELECT 1 FROM candidates k WHERE k.plan_id = o.plan_id AND k.put_reason = o.reason)
      GROUP BY qmgr, object_name, plan_id, dest_qmgr, reason, planned
      UNION ALL
      SELECT qmgr, object_name, plan_id, dest_qmgr, SUM(outcomes) || ' outcomes at '
        || dest_object || ' on ' || dest_qmgr || ', but the plan has ' || resolved_object || ' on '
        || CASE WHEN kind = 'LOCAL' THEN qmgr ELSE resolved_qmgr END AS detail
      FROM o WHERE reason = 0 AND planned = 0 AND (
        (kind = 'LOCAL' AND NOT (is_local AND dest_qmgr = qmgr AND dest_object = resolved_object))
        OR (kind = 'XMITQ' AND NOT (dest_qmgr = resolved_qmgr AND dest_object = resolved_object
          AND xmitq = planned_xmitq AND NOT is_local)))
      GROUP BY qmgr, object_name, plan_id, kind, dest_qmgr, dest_object, resolved_object,
        resolved_qmgr
      UNION ALL
      SELECT o.qmgr, o.object_name, o.plan_id, o.dest_qmgr, SUM(o.outcomes)
        || ' copies sent here out of ' || MIN(n.copies) || ', with ' || MIN(o.choices)
        || ' destinations per publication' AS detail
      FROM o JOIN (SELECT plan_id, SUM(outcomes) AS copies FROM o GROUP BY plan_id) n
        ON n.plan_id = o.plan_id
      WHERE o.reason = 0 AND o.choices > 1
        AND (SELECT MAX(counted) FROM accounts WHERE figure = 'partial') = 0
      GROUP BY o.qmgr, o.object_name, o.plan_id, o.dest_qmgr
      HAVING SUM(o.outcomes) * MIN(o.choices) > MIN(n.copies)
  - id: outcomes.binding
    title: A bound message takes the same route as the rest of its open or group.
    why: The application asked for these messages to stay together, but their outcomes differ.
    remedy: Restore outcomes if it was modified. If clwl route wrote these rows, report a bug.
    runs_on: any
    sql: |
      SELECT qmgr, put_seq, CASE WHEN offence = 'unbound' THEN 'marked as bound, but has no open or group'
        ELSE 'route differs from its open or group' END AS detail
      FROM message_offences WHERE offence = 'unbound'
      UNION ALL
      SELECT qmgr, put_seq, 'route differs from its open or group' FROM binding_offences
      UNION ALL
      SELECT l.qmgr, NULL, SUM(l.outcomes) || ' forwarded puts to ' || l.object_name
        || ' are bound to ' || l.dest_qmgr || ', which was never a route'
      FROM later_counts l JOIN plans p ON p.plan_id = l.plan_id AND p.kind = 'QUEUE'
      JOIN accounts h ON h.figure = 'has_horizon' AND h.counted = 0
      JOIN (SELECT DISTINCT qmgr, object_name FROM later_counts WHERE NOT bound) f
        ON f.qmgr = l.qmgr AND f.object_name = l.object_name
      LEFT JOIN (SELECT DISTINCT q.qmgr, q.object_name, k.dest_qmgr FROM plans q
        JOIN candidates k ON k.plan_id = q.plan_id WHERE k.eliminated_by IS NULL) r
        ON r.qmgr = l.qmgr AND r.object_name = l.object_name AND r.dest_qmgr = l.dest_qmgr
      WHERE l.hop > 1 AND l.bound AND l.channel <> '' AND r.qmgr IS NULL
      GROUP BY l.qmgr, l.object_name, l.dest_qmgr
  - id: outcomes.order
    severity: warn
    title: Messages put in logical order all take the same route.
    why: Without binding, each message is balanced separately, so messages can arrive out of order.
    remedy: >-
      Use message groups with bind on group, or use bind on open (DEFBIND). If order does not
      matter, do not request logical order.
    runs_on: any
    sql: |
      SELECT w.qmgr, w.object_name, MIN(w.messages) || ' messages in logical order, '
        || CASE WHEN w.in_group THEN 'in groups' ELSE 'without groups' END || ', not bound, over '
        || MAX(n.ways) || ' routes' AS detail
      FROM ordered_words w JOIN plans p ON p.qmgr = w.qmgr AND p.object_name = w.object_name
        AND p.object_qmgr = w.object_qmgr
      JOIN (SELECT plan_id, COUNT(DISTINCT way) AS ways FROM ways GROUP BY plan_id) n
        ON n.plan_id = p.plan_id
      WHERE p.kind IN ('QUEUE', 'QMGR') AND n.ways > 1 AND w.messages > 1
        AND (w.bind = 'NOT_FIXED' OR (w.bind = 'AS_Q_DEF' AND p.bind_default = 'NOTFIXED')
          OR (NOT w.in_group AND (w.bind = 'ON_GROUP'
            OR (w.bind = 'AS_Q_DEF' AND p.bind_default = 'GROUP'))))
      GROUP BY w.qmgr, w.object_name, w.object_qmgr, w.bind, w.in_group
  - id: outcomes.shares
    # MQ picks the least recently used route, so a plan cannot pick a route twice until its other
    # routes have been picked. No route can therefore lead another by more than one. With weights,
    # the same holds for picks divided by pace, per reset of the history. Picks by all of the queue
    # manager's plans count, because they share counters. Plans limited by CLWLMRUC and routes whose
    # weight changed are skipped. Forwarded puts share the counters, so their picks count. If the
    # counters include choices that are not checked, a weighted route may be catching up at first.
    # It is then compared only with routes that its plan has chosen, from that time on.
    title: Each route's share of messages is consistent with its weight.
    why: One route has more messages than the workload algorithm could have given it.
    remedy: Check whether rows were added to or deleted from outcomes. If not, report a bug.
    runs_on: any
    sql: |
      SELECT p.qmgr, p.object_name, a.plan_id, a.way,
        MIN(COALESCE(s.picks, n.picks)) || ' choices, against ' || MIN(COALESCE(t.picks, 0)) || ' for '
          || CASE WHEN MIN(b.way) = '' THEN 'the local queue' ELSE MIN(b.way) END AS detail
      FROM plan_ways w JOIN plans p ON p.plan_id = w.plan_id
      JOIN ways a ON a.plan_id = w.plan_id AND a.choice = w.choice
      JOIN ways b ON b.plan_id = w.plan_id AND b.choice = w.choice AND b.way <> a.way
      JOIN turns n ON n.plan_id = a.plan_id AND n.way = a.way
      LEFT JOIN picked t ON t.qmgr = p.qmgr AND t.way = b.way
      LEFT JOIN settled_turns s ON s.plan_id = a.plan_id AND s.way = a.way AND w.is_weighted = 1
      LEFT JOIN settled_turns o ON o.plan_id = b.plan_id AND o.way = b.way
      JOIN accounts h ON h.figure = 'has_other_choices'
      WHERE w.remote_channels <= p.clwlmruc
        AND (w.is_weighted = 0 OR h.counted = 0
          OR (s.picks IS NOT NULL AND o.picks IS NOT NULL AND b.channels = 1 AND p.choices = 1))
        AND COALESCE(s.picks, n.picks) > 0.000001 + CASE WHEN w.is_weighted = 0
          THEN a.channels * (1.0 + COALESCE(t.picks, 0) * 1.0 / b.channels)
          ELSE (p.epochs + 1) * a.channels + a.pace * COALESCE(t.picks, 0) / b.pace END
        AND (w.is_weighted = 0 OR NOT EXISTS (
          SELECT 1 FROM reweighted x WHERE x.qmgr = p.qmgr AND x.way IN (a.way, b.way)))
      GROUP BY p.qmgr, p.object_name, a.plan_id, a.way
  - id: outcomes.arrived
    severity: warn
    title: Every routed message arrives.
    why: These messages are refused, wait, loop, are dead-lettered or discarded, or cannot be read.
    remedy: Run clwl diagnose for the fix. Use --since to leave out the days before a repair.
    runs_on: any
    sql: |
      SELECT cause, NULLIF(cause_qmgr, '') AS cause_qmgr, NULLIF(cause_object, '') AS cause_object,
        CAST(ROUND(SUM(messages)) AS BIGINT) AS messages, MIN(day) AS first_day,
        MAX(day) AS last_day, MIN(detail) AS detail
      FROM disposition_counts WHERE is_harm GROUP BY 1, 2, 3 ORDER BY 4 DESC, 1, 2, 3
  - id: outcomes.reasons
    severity: warn
    title: At most 5% of a queue manager's messages fail to arrive on any day.
    why: >-
      Many failures suggest an outage, an object that is missing from the topology, or applications
      that use the wrong name.
    remedy: See outcomes.arrived for the causes. Run clwl trace to follow one put.
    runs_on: any
    sql: |
      WITH days AS (
        SELECT qmgr, day, CAST(ROUND(SUM(messages)) AS BIGINT) AS puts,
          CAST(ROUND(SUM(CASE WHEN is_harm THEN messages ELSE 0 END)) AS BIGINT) AS failed,
          CAST(ROUND(SUM(CASE WHEN disposition = 'waiting' THEN messages ELSE 0 END)) AS BIGINT) AS waiting
        FROM disposition_counts GROUP BY qmgr, day)
      SELECT qmgr, day, failed, puts,
        (failed - waiting) || ' of ' || puts || ' fail, and ' || waiting || ' still wait' AS detail
      FROM days WHERE failed * 20 > puts
  - id: outcomes.rejected
    severity: warn
    title: No messages are rejected, other than duplicates.
    why: >-
      A rejected message was not routed, because the row is invalid or no snapshot covers its put
      time.
    remedy: Check rejected_messages.error, then ingest an earlier snapshot or correct the rows.
    runs_on: any
    sql: |
      SELECT qmgr, error, rejected || ' messages, ' || error AS detail FROM rejected_counts
      WHERE rejected > 0 AND error <> 'DUPLICATE'
  - id: outcomes.routed
    # The latest day counts separately, or a long history would hide it. Other days do not, or one
    # put with a wrong clock would fail every later run.
    title: At most half of the puts are rejected, both in total and on the latest day.
    why: Rejected puts have no outcome, so the results say little about the traffic.
    remedy: >-
      Check rejected_messages.error. For NO_SNAPSHOT, ingest a snapshot with an earlier
      --valid-from. Otherwise correct the rows. Then run clwl restate.
    runs_on: any
    sql: |
      WITH counts AS (
        SELECT day, messages AS puts, 0 AS rejected FROM message_words
        UNION ALL
        SELECT day, CASE WHEN error = 'DUPLICATE' THEN -rejected ELSE 0 END AS puts,
          CASE WHEN error = 'DUPLICATE' THEN 0 ELSE rejected END AS rejected FROM rejected_days),
      latest AS (
        SELECT MAX(day) AS day FROM message_words WHERE day <= CAST(CURRENT_DATE AS VARCHAR(10))),
      periods AS (
        SELECT 'in total' AS period, puts, rejected FROM counts
        UNION ALL
        SELECT 'on ' || n.day AS period, puts, rejected FROM counts n JOIN latest l ON l.day = n.day)
      SELECT period, SUM(rejected) || ' of ' || SUM(puts) || ' puts were rejected' AS detail
      FROM periods GROUP BY period HAVING SUM(rejected) * 2 > SUM(puts)
  - id: outcomes.volume
    severity: warn
    title: A queue manager's daily volume changes by at most a factor of five from the previous day.
    why: A larger change suggests missing or duplicated messages, or a runaway application.
    remedy: >-
      Compare the counts with the message source. The last day may be incomplete, so it is checked
      only for increases.
    runs_on: any
    sql: |
      WITH days AS (SELECT qmgr, day, SUM(messages) AS messages FROM message_words
                    WHERE day IS NOT NULL GROUP BY qmgr, day),
      pairs AS (SELECT qmgr, day, messages,
                  LAG(messages) OVER (PARTITION BY qmgr ORDER BY day) AS before,
                  LAG(day) OVER (PARTITION BY qmgr ORDER BY day) AS day_before,
                  MIN(day) OVER () AS first_day, MAX(day) OVER () AS last_day FROM days)
      SELECT qmgr, day, messages, before, messages || ' messages, previous day ' || before AS detail
      FROM pairs JOIN accounts cut ON cut.figure = 'starts_within_day'
      WHERE before IS NOT NULL AND (cut.counted = 0 OR day_before > first_day)
        AND (messages >= 1000 OR before >= 1000)
        AND (messages > before * 5 OR (messages * 5 < before AND day < last_day))
