"""The counts of routed messages by path and time, which every summary of traffic reads.

`walked` counts a run's messages, and `recount` gives the same rows from `outcomes` and `hops`.
`writing` stores either. `reading` returns the counts, completed from the detail where necessary.
"""
