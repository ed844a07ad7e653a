-- title: Internal: what waits change in the messages that each route sends
-- row: a hop of held messages, which is negative as of the put and positive as it ends
-- column snapshot_id: As in counted_choices
-- column put_time: As in counted_choices
-- column hop: As in counted_choices
-- column qmgr: As in counted_choices
-- column object_type: As in counted_choices
-- column object_name: As in counted_choices
-- column object_qmgr: As in counted_choices
-- column dest_qmgr: As in counted_choices
-- column channel: As in counted_choices
-- column xmitq: As in counted_choices
-- column is_sent: As in counted_choices
-- column messages: As in counted_choices
-- column sized: As in counted_lengths
-- column bytes: As in counted_lengths
WITH signed AS (
  SELECT held_path_id AS path_id, put_time, messages, sized, bytes FROM counted_held
  UNION ALL
  SELECT path_id, put_time, -messages, -sized, -bytes FROM counted_held
)
SELECT
  p.snapshot_id, n.put_time, p.hop, p.at_qmgr AS qmgr, p.object_type, p.object_name, p.object_qmgr,
  p.dest_qmgr, p.channel, p.xmitq,
  NOT coalesce(
    p.final_qmgr = p.at_qmgr
    AND p.disposition IN ('waiting', 'refused', 'dead_lettered', 'blocking', 'discarded'),
    false
  ) AS is_sent,
  n.messages, n.sized, n.bytes
FROM signed AS n
JOIN current_paths AS p ON p.path_id = n.path_id
WHERE p.happens AND p.reason = 0 AND NOT p.is_local
