"""Let MQ's records decide the results of their messages. Source: SEMANTICS 16.

The release calls this after it has followed the waits, and stores a corrected message like a held
one. `hops` keeps the prediction.

- `records`: finds the records of each message, and the put times that new records concern.
- `messages`: groups the messages by prediction and records, and applies each group's decision.
- `model`: a group, its records, and a path that is compared with them.
- `decisions`: chooses each group's path.
- `shares`: moves other messages to the paths that recorded ones have left.
- `rewriting`: builds the path if no predicted one fits.
- `crossings`: finds the waits for a channel that another message has crossed.
- `sending`: ends them.
- `trust`: counts the confirmed and corrected results.

A *crossing* is a sighting whose sender is known. It shows that the channel ran at that time, and so
ends the waits of other messages. A *group* is the messages that have the same prediction and the
same records, and a *family* is the groups that have the same first put.
"""
