"""Find the messages whose arrival depends on a choice that clwl has only simulated.

The stored rows are one *draw*. MQ's counters cannot be exported, so a choice could have taken any
of its routes, and a handle any of those that it had when it was opened.

`risks.py` is the entrance. `uses.py` reads the draw, and `cohorts.py` groups its choices by when
they were made. `past.py` finds the snapshots of an open that is not known, `history.py` the routes
in each, `fates.py` what becomes of a message on them, and `certainty.py` whether some messages fail
from every start of the rotation. `doubtful.py` compares the risks with the failures of the draw.
`rotations.py` serves the limits.

Source: SEMANTICS P53.
"""
