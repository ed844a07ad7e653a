"""Follow waiting messages until they are sent, reallocated or refused (SEMANTICS 14).

`release` decides which period to follow and stores the result. `graph` plans every step that its
messages can take, without reading them. `messages` selects them for the stages in `task`.
There, `simulation` moves one of each kind through those steps, `recipes` repeats that for the
others, and `rows` describes the paths that they took. `corrections` applies MQ's records last.
`progress` is for readers, which need none of these.
"""
