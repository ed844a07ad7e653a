"""Derive `traffic`, `host_load` and `host_shares` from a day's counts, and read them for a period.

A day has a row of counts for each path and ten minutes, whatever the number of its messages. So all
of this runs on the driver. `lakehouse/publish` stores the results. Read `days` first.

- `days`: the days of a lake's time zone, as put times.
- `final_counts`: the counts once waits and MQ's records are applied, with their paths.
- `endings` and `traffic`: how each path ends, and the tables `traffic` and `host_load`.
- `choices`: the hops of each path on which a queue manager chooses.
- `standings`: what a plan means for each of its hosts.
- `stretches`: the times in which a choice stays the same, carried from day to day.
- `host_shares`: each host's share in a stretch, and the reason for it.
- `record`: which days are published, and which are out of date.
- `reading`: the rows of any period.
"""
