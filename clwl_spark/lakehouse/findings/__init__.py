"""The things that a person should know about a period. `lakehouse.verdicts` publishes them.

- `model`: `PeriodFinding`, which gates and assertions return too.
- `causes`: the names by which the findings of one cause form an episode.
- `feed_days`: the puts of each day and feed, which get one verdict.
- `gates`: the findings of gates, which stay until those run again.
- `marks`: which times have to be published, and which the gates have not checked.
"""
