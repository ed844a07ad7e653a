"""Turn channel and configuration events into timelines: series of snapshots stored as changes.

It takes the events that `load` has stored, and the times of changes that dumps state. It stores
the snapshots between two captures, and the gaps that the evidence leaves. Start with `timelines`.
`evidence` collects what is known about a period, and `changes` applies it to a snapshot's rows.

Here a capture stands for the snapshot that was ingested from it, and its `Period` lasts until the
next one. A *view* is what one queue manager, its observer, knows of an object. An object's *own*
rows are its definition, and not another queue manager's view of it. A gap is always a
`timeline_gaps` row here: a time in which the evidence leaves the real definitions or status open.
"""
