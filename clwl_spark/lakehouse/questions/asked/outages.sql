-- question: Which outages held messages up, and what became of them?
-- answers: One row per outage that messages of the period waited for, in time order. Without
--   ended_at, no snapshot or event shows its end. Sent and moved messages must not be sent again, nor
--   must waiting ones. would_fill_at warns that a transmission queue overflowed if the outage lasted.
--   Waits are followed by `clwl route --hops`.
SELECT
  o.outage, o.cause, o.started_at, o.ended_at, o.channels, o.peak_backlog, o.longest_delay_seconds,
  o.sent, o.moved, o.waiting, o.failed, o.would_fill_at, w.whole_paths, o.no_other_route
FROM outages AS o
CROSS JOIN (SELECT coalesce(bool_and(whole_paths), true) AS whole_paths FROM hop_coverage) AS w
ORDER BY o.started_at, o.outage
