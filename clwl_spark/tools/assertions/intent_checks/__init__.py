"""Check the assertions about traffic: shares of all senders, standbys and loads.

`proposed` checks a file against one topology, and `hourly` against a period's real messages. Both
expand wildcards with `targets`, and ask `flows` where a put should go. `period` divides a job's
time by the dates and the `maintenance` windows, `breaches` words the findings, `participants` finds
whose puts they concern, and `gates` turns them into gates. `real_handles` and `staying` give
`assert` the lake's handles. The syntax, and the assertions about one put, are in
`tools.assertions`.
"""
