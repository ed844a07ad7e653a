-- title: Internal: the outcomes of all hops with a weight, for other views to sum. A later hop counts
--   as a put on the queue manager that the message has reached. The final delivery to a local queue
--   is left out, because the hop before it already names that destination. So are the hops that a
--   message never reaches, because it waits or fails before them
-- row: one queue manager's choice for a message, or for several that are routed alike
-- column first_qmgr: Queue manager where the message was first put
-- column put_seq: The message's put_seq on first_qmgr
-- column put_time: When the message was first put
-- column hop: Hop number; 1 = the application's put
-- column qmgr: Queue manager of this hop
-- column object_type: QUEUE or TOPIC
-- column object_name: Queue name or topic string at this hop
-- column object_qmgr: Object queue manager at this hop; blank = none
-- column snapshot_id: Snapshot in effect at put_time
-- column plan_id: Plan ID
-- column reason: MQ reason code (MQRC) of the put at this hop; 0 = success
-- column dest_qmgr: Next queue manager; null = the put failed
-- column channel: Channel used; null = delivered locally, or sent to a transmission queue named in
--   a definition
-- column xmitq: Transmission queue used; null = delivered locally
-- column bound: True if it was bound to the route of an earlier message
-- column out_of_order: True at hop 1 if a message with a higher put_seq was routed before it
-- column is_sent: True if the message leaves qmgr over a channel, and does not wait or fail there
-- column final_reason: reason, or else the MQRC with which the message fails on qmgr after its
--   route is chosen, such as 2053; 0 = none
-- column is_local: As in hops
-- column messages: Messages that the row stands for
-- column last_put: Latest put_time of those messages
WITH chosen AS (
  SELECT
    qmgr AS first_qmgr, put_seq, put_time, 1 AS hop, qmgr, object_type, object_name, object_qmgr,
    snapshot_id, plan_id, reason, dest_qmgr, channel, xmitq, bound, out_of_order, is_local,
    message_id, plan_id AS first_plan_id, messages, last_put
  FROM counted_outcomes
  UNION ALL
  SELECT
    qmgr AS first_qmgr, put_seq, put_time, hop, at_qmgr AS qmgr, object_type, object_name,
    object_qmgr, snapshot_id, plan_id, reason, dest_qmgr, channel, xmitq,
    coalesce(bound, false) AS bound, false AS out_of_order, is_local, message_id, first_plan_id,
    messages, last_put
  FROM counted_hops
  -- A gateway that balances between its own instance and others keeps its local share.
  WHERE hop > 1 AND plan_id IN (
    SELECT DISTINCT plan_id FROM counted_hops WHERE hop > 1 AND (reason <> 0 OR NOT is_local)
  )
),
stops AS (
  -- One row per message that has a route but is stopped. Each copy of a publication adds an item.
  SELECT
    h.qmgr, h.put_seq, h.put_time, h.message_id, h.first_plan_id,
    min(h.hop) AS hop,
    count(h.channel) = 0 AS is_outside_cluster,
    array_agg(h.dest_qmgr) AS not_reached,
    array_agg(CASE WHEN e.final_qmgr = h.at_qmgr THEN h.dest_qmgr ELSE '' END) AS not_sent,
    max(e.final_reason) AS final_reason
  FROM hop_endings AS e
  JOIN counted_hops AS h ON h.ending_id = e.ending_id
  WHERE {is_harm} AND coalesce(e.disposition, '') <> 'looping' AND e.subscription IS NULL
    AND e.copies > 0 AND h.reason = 0
  GROUP BY h.qmgr, h.put_seq, h.put_time, h.message_id, h.first_plan_id
),
reached AS (
  SELECT
    c.*,
    coalesce(c.hop = s.hop AND array_contains(s.not_sent, c.dest_qmgr), false) AS stays,
    s.final_reason
  FROM stops AS s
  RIGHT JOIN chosen AS c
    ON c.first_qmgr = s.qmgr AND c.put_seq = s.put_seq AND c.put_time = s.put_time
    AND c.first_plan_id = s.first_plan_id AND (c.message_id IS NOT DISTINCT FROM s.message_id)
  WHERE s.hop IS NULL OR c.hop <= s.hop
    OR (c.hop = s.hop + 1 AND NOT s.is_outside_cluster AND NOT array_contains(s.not_reached, c.qmgr))
)
SELECT
  first_qmgr, put_seq, put_time, hop, qmgr, object_type, object_name, object_qmgr,
  snapshot_id, plan_id, reason, dest_qmgr, channel, xmitq, bound, out_of_order,
  reason = 0 AND NOT is_local AND NOT stays AS is_sent,
  CASE WHEN stays THEN final_reason ELSE reason END AS final_reason,
  is_local, messages, last_put
FROM reached
