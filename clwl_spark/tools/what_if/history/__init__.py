"""Replay a real period with and without a change: `clwl what-if --method history`.

`extent` decides which puts and snapshots take part. `series` holds those snapshots in memory, and
`change` edits them. `side` routes, releases and counts the messages under one series, and `depths`
measures its transmission queues. `compare` does that twice, and adds the `doubts`.

A *side* is one replay of the period: `before` is without the change, and `after` is with it. A
*stage* is one of its snapshots, held in memory. A *stay* is a group of messages that wait together
on a transmission queue. Times are in microseconds, and FIRST and END stand for an open range.
"""
