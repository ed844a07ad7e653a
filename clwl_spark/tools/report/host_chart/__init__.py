"""The chart of a queue's arrivals per host, for the explorer, the report and notebooks.

A *chooser* is a queue manager's put at one hop, at which it chooses among the hosts. A *stretch* is
the rows of `host_shares` for one chooser and period, with one row for each host.
"""
