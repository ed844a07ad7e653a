"""Follow waiting messages until they are sent, reallocated or refused (SEMANTICS 14).

`release` decides which period to follow and stores the result. `graph` plans every step that its
messages can take, without reading them. `simulation` then moves the messages through those steps in
one task, and `rows` describes the paths that they took. `corrections` applies MQ's records last.
"""
