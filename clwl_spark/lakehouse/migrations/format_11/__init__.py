"""The migration from any of the formats 1 to 10 to format 11. `steps.py` lists what it does.

Those formats stored no number, and one lake can have rows of several. So each step recognizes its
work by what the rows lack.

| Format | Release | What a later one has to make up for |
|---|---|---|
| 1 | first build of 1.0 | Progress and routing state were only in Spark's checkpoint. |
| 2 to 4 | 1.0, 1.1 | Each hop had its own tables. Early runs recorded no put times. |
| 5 | 1.2 | Each hop had its own routing state, in `hop_states`. |
| 6 | 1.3 | Hops named no run, and channels kept no handles. |
| 7 | 1.4 | Held messages could lack their run. |
| 8, 9 | 1.5, 1.6 | Topology tables were not cleaned, and a host could be retired by mistake. |
| 10 | 1.7 | |
"""
