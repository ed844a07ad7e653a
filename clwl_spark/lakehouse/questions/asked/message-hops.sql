-- question: Which path did each message take, and which rule decided each hop?
-- answers: One row per message and hop, in time order. If there is no deciding rule, no rule
--   eliminated a candidate. The disposition is unknown until `clwl route --hops` has followed the
--   message. The view routed_hops has more columns.
WITH named AS (
  SELECT
    *,
    max(CASE WHEN hop = 1 THEN object_name END)
      OVER (PARTITION BY qmgr, put_seq, put_time) AS first_object
  FROM routed_hops
)
SELECT
  put_time, qmgr, put_seq, hop, at_qmgr, object_name, dest_qmgr, channel, deciding_rule, disposition
FROM named
WHERE TRUE /* object: first_object */
ORDER BY put_time, qmgr, put_seq, hop, at_qmgr, object_name, dest_qmgr NULLS LAST
