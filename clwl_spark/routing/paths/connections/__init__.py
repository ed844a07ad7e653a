"""Whether the definitions let a channel connect, and put messages.

Start with `start.py`, which runs the checks, and `pairs.py`, which has what they read.
`listing.py` finds the connections of a snapshot. Every other module checks one kind of fault.
"""
