-- title: The choices of every queue manager, from the same counts as traffic. A forwarded message
--   counts once on each hop. Hops that a message never reaches are left out
-- row: one hop of a group of messages that were put in the same ten minutes and take the same path
-- column put_date: Date of the puts in the lake's time zone, whatever the session's is
-- column put_time: Start of the ten minutes in which the messages were put
-- column snapshot_id: Snapshot in effect at put_time
-- column run_id: Run that routed them (runs); null = unknown
-- column path_id: Their path (paths or held_paths)
-- column qmgr: As in hops
-- column hop: As in hops
-- column at_qmgr: As in hops
-- column via: As in hops
-- column object_type: As in hops
-- column object_name: As in hops, or its class of names
-- column object_qmgr: As in hops
-- column plan_id: As in hops
-- column reason: As in hops
-- column dest_qmgr: As in hops
-- column dest_object: As in hops
-- column channel: As in hops
-- column xmitq: As in hops
-- column is_local: As in hops
-- column bound: As in hops
-- column deciding_rule: As in hops
-- column disposition: As in hops
-- column reader_state: As in hops
-- column messages: Messages that take this hop
-- column bytes: Sum of their known lengths; null = none is known
-- column first_put: Earliest put_time
-- column last_put: Latest put_time
-- column application: Application that put the messages; null = unknown
SELECT
  n.put_date, n.put_time, p.snapshot_id, n.run_id, n.path_id, p.qmgr, p.hop, p.at_qmgr, p.via,
  p.object_type,
  p.object_name, p.object_qmgr, p.plan_id, p.reason, p.dest_qmgr, p.dest_object, p.channel, p.xmitq,
  p.is_local, p.bound, p.deciding_rule, p.disposition, p.reader_state,
  n.messages, n.bytes, n.first_put, n.last_put, n.application
FROM (SELECT * FROM current_paths WHERE happens) AS p
JOIN final_counts AS n ON n.path_id = p.path_id
