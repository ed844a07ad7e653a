-- question: How fast was each routing run, and what did it process?
-- answers: One row per run, newest first. A run with no value in seconds is still running or was
--   killed. The next `clwl route` resumes a killed run. A period selects the runs that started in it.
SELECT
  started_at,
  status,
  algorithm,
  messages,
  outcomes,
  rejected,
  out_of_order,
  seconds,
  messages / nullif(seconds, 0e0) AS messages_per_second,
  worker_peak_mib
FROM runs
WHERE TRUE /* time: started_at */
ORDER BY batch_id DESC, started_at DESC
