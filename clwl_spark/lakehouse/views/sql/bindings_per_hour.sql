-- title: Bound and out-of-order messages, hour by hour
-- row: a putting queue manager, object, hour and hop
-- column qmgr: Queue manager where the message is put
-- column object_type: QUEUE or TOPIC
-- column object_name: Queue name or topic string
-- column object_qmgr: Object queue manager named by the put; blank = none
-- column hour: Start of the hour of put_time, in the lake's time zone
-- column messages: All messages, including failed puts
-- column bound: Messages bound to the route of an earlier message in their open or group
-- column bound_share: bound / messages
-- column out_of_order: Messages routed after one with a higher put_seq
-- column out_of_order_share: out_of_order / messages
-- column routed: Messages with reason 0
-- column choices: Routed messages that are not bound
-- column hop: Hop number; 1 = the application's put, 2 and up = a gateway
-- column whole_paths: False if later hops are missing for messages of that hour (hop_coverage)
SELECT
  at_qmgr AS qmgr, object_type, object_name, object_qmgr, p.hour, {count} AS messages,
  {count bound} AS bound, {count bound} / CAST({count} AS DOUBLE) AS bound_share,
  {count out_of_order} AS out_of_order,
  {count out_of_order} / CAST({count} AS DOUBLE) AS out_of_order_share,
  {count reason = 0} AS routed, {count reason = 0 AND NOT coalesce(bound, false)} AS choices,
  hop, h.whole_paths
FROM predicted_hops AS p
JOIN (SELECT hour, bool_and(whole_paths) AS whole_paths FROM hop_coverage GROUP BY hour) AS h
  ON h.hour = p.hour
WHERE is_choice
GROUP BY at_qmgr, object_type, object_name, object_qmgr, p.hour, hop, h.whole_paths
