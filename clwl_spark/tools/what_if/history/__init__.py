"""Replay a real period with and without a change: `clwl what-if --method history`.

`extent` decides which puts and snapshots take part. `series` holds those snapshots in memory, and
`change` edits them. `side` routes, releases and counts the messages under one series, and `depths`
measures its transmission queues. `compare` does that twice, and adds the `doubts`.
"""
