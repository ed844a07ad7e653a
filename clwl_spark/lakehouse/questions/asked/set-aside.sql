-- question: Which messages were rejected, and why?
-- answers: Messages that could not be routed, grouped by error. NO_SNAPSHOT means that the put is
--   older than the first valid snapshot, and UNKNOWN_... means an invalid value. DUPLICATE messages
--   were already routed and need no action. Fix the others at their source and append them again
--   with a new put_seq.
SELECT
  qmgr,
  error,
  object_name,
  bind,
  count(*) AS messages,
  min(put_seq) AS first_put_seq,
  min(put_time) AS first_put,
  max(put_time) AS last_put
FROM rejected_messages
GROUP BY qmgr, error, object_name, bind
ORDER BY messages DESC, qmgr NULLS LAST, error, object_name NULLS LAST, bind NULLS LAST
