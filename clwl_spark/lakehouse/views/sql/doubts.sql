-- title: The reasons to distrust the counts of a period, such as rejected input or stale outcomes.
--   In a catalog and in DuckDB, they are as of the last daily, route, restate or validate --outcomes
-- row: a doubt
-- column kind: Kind of doubt, such as STALE. NOT_FOLLOWED = only the first hop was routed
-- column since: Earliest put time that it concerns; null = no limit
-- column until: End of that period, exclusive; null = no limit
-- column qmgr: Queue manager that it concerns; blank = no single one
-- column subject: The file, snapshot, queue or error that it concerns; may be blank
-- column size: Number of puts or records that it concerns; null = unknown
-- column detail: What is wrong
-- column remedy: What to do about it
SELECT d.kind, d.since, d.until, d.qmgr, d.subject, d.size, d.detail, d.remedy
FROM stored_doubts AS d
UNION ALL
-- A query for harm finds none beyond the first hop of these puts. A later run with hops follows them.
SELECT
  'NOT_FOLLOWED' AS kind, since, CAST(NULL AS TIMESTAMP) AS until, '' AS qmgr, '' AS subject,
  CAST(NULL AS BIGINT) AS size,
  'only the first hop was routed, so it is unknown whether the messages arrive' AS detail,
  'Run `clwl route --hops 8`' AS remedy
FROM (
  SELECT min(oldest_put_time) AS since, count(*) AS first_hop_runs
  FROM runs
  WHERE outcomes > 0
    AND batch_id > (SELECT coalesce(max(batch_id), -1) FROM runs WHERE hop_limit > 0)
) AS r
WHERE first_hop_runs > 0
