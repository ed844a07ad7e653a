-- title: The outcomes of all hops, which the other views count. A later hop counts as a put on the
--   queue manager that the message has reached. The final delivery to a local queue is left out,
--   because the hop before it already names that destination. So are the hops that a message
--   never reaches, because it waits or fails before them
-- row: a message and a queue manager that sends it on or fails to; only hop 1 unless `clwl route
--   --hops` has followed the message (see hop_coverage)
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
SELECT
  first_qmgr, put_seq, put_time, hop, qmgr, object_type, object_name, object_qmgr, snapshot_id,
  plan_id, reason, dest_qmgr, channel, xmitq, bound, out_of_order, is_sent, final_reason
FROM counted_choices
