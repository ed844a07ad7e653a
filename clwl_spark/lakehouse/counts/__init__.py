"""The counts of routed messages by path and time, which every summary of traffic reads.

`counting` is the one query that counts them, and `lakehouse/publish` stores its rows in
`final_counts`. `stored` reads that table, and names the times for which it is out of date.
`reading` joins the counts to their paths, and `held` selects the messages that waited.

A *bucket* is the ten minutes that one row of counts covers. The *detail* is the rows per message.
"""
