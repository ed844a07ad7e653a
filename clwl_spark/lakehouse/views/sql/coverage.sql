-- title: The periods that each source covers, and its holes. A period is OK only where all that it needs is covered.
--   They are as of the last daily, route, restate or validate --outcomes
-- row: a period of a source
-- column kind: What the source supplies: feed, definitions or status
-- column source: Name of the feed or queue manager; blank = all sources of this kind
-- column since: Start of the period
-- column until: End of the period, exclusive; null = it has not ended
-- column is_covered: False = a hole
-- column doubt: For a hole, the kind of doubt that it gives
-- column reason: For a hole, what is missing
-- column remedy: For a hole, what fills it
-- column channel: The only channel that a period of status concerns; blank = all
SELECT p.kind, p.source, p.since, p.until, p.is_covered, p.doubt, p.reason, p.remedy,
  coalesce(p.channel, '') AS channel
FROM stored_coverage AS p
