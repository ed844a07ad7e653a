-- title: The reasons to distrust the counts of a period, such as rejected input or stale outcomes.
--   In a catalog and in DuckDB, they are as of the last daily, route, restate or validate --outcomes
-- row: a doubt
-- column kind: Kind of doubt, such as STALE
-- column since: Earliest put time that it concerns; null = no limit
-- column until: End of that period, exclusive; null = no limit
-- column qmgr: Queue manager that it concerns; blank = no single one
-- column subject: The file, snapshot, queue or error that it concerns; may be blank
-- column size: Number of puts or records that it concerns; null = unknown
-- column detail: What is wrong
-- column remedy: What to do about it
SELECT d.kind, d.since, d.until, d.qmgr, d.subject, d.size, d.detail, d.remedy
FROM stored_doubts AS d
