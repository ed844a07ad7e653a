"""The counts of routed messages by path and time, which every summary of traffic reads.

`walked` counts a run's messages, and `recount` gives the same rows from `outcomes` and `hops`.
`writing` stores either, and `stored` decides which stored rows are still valid. `held` moves the
messages that waited to the paths that they really take. `reading` returns the counts, completed
from the detail where necessary.

A *bucket* is the ten minutes that one row of counts covers. The *detail* is the rows per message.
"""
