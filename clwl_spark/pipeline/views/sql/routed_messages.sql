-- title: The first hop of each message, with readable IDs and reason names. For whole paths, use
--   routed_hops
-- row: a routed message, or one copy of a publication with CLROUTE(DIRECT)
-- column qmgr: Queue manager where the message was put
-- column put_seq: The message's put_seq
-- column message_id: MQMD.MsgId in hexadecimal, as MQ tools show it
-- column put_time: When the message was put
-- column object_type: QUEUE or TOPIC
-- column object_name: Queue name or topic string
-- column object_qmgr: Object queue manager named by the put; blank = none
-- column snapshot_id: Snapshot in effect at put_time
-- column reason: MQ reason code (MQRC) of the put; 0 = success
-- column reason_name: Name of the reason code
-- column dest_qmgr: Destination queue manager; null = the put failed
-- column dest_object: Destination object
-- column channel: Channel used; null = delivered locally, or sent to a transmission queue named in
--   a definition
-- column cluster: Cluster of the route
-- column xmitq: Transmission queue used; null = delivered locally
-- column is_local: True if the message stays on qmgr
-- column bound: True if it was bound to the route of an earlier message
-- column out_of_order: True if a message with a higher put_seq was routed before it
SELECT
  o.qmgr,
  o.put_seq,
  hex(o.message_id) AS message_id,
  o.put_time,
  o.object_type,
  o.object_name,
  o.object_qmgr,
  o.snapshot_id,
  o.reason,
  n.reason_name,
  o.dest_qmgr,
  o.dest_object,
  o.channel,
  o.cluster,
  o.xmitq,
  o.is_local,
  o.bound,
  o.out_of_order
FROM outcomes AS o
LEFT JOIN reason_names AS n ON n.reason = o.reason
