-- title: Internal: the outcomes of runs with --hops 0, which store no counts. clwl's commands
--   count them when they read the counts
-- row: a row of outcomes
-- column put_date: As in path_counts
-- column interval_start: As put_time in path_counts
-- column put_time: As in outcomes
-- column snapshot_id: As in outcomes
-- column run_id: As in outcomes
-- column qmgr: As in outcomes
-- column object_type: As in outcomes
-- column object_name: As in outcomes
-- column object_qmgr: As in outcomes
-- column reason: As in outcomes
WITH uncounted_runs AS (
  -- A run with hops counts all earlier messages too, so outcomes is not read after one.
  SELECT run_id
  FROM runs
  WHERE batch_id > (SELECT coalesce(max(batch_id), -1) FROM runs WHERE hop_limit > 0)
  EXCEPT
  SELECT run_id FROM path_counts
)
SELECT
  CAST(timezone('UTC', o.put_time) AS DATE) AS put_date,
  time_bucket(INTERVAL 10 MINUTE, o.put_time) AS interval_start,
  o.put_time, o.snapshot_id, o.run_id, o.qmgr, coalesce(o.object_type, 'QUEUE') AS object_type,
  o.object_name, o.object_qmgr, o.reason
FROM outcomes AS o
JOIN uncounted_runs AS r ON r.run_id = o.run_id
