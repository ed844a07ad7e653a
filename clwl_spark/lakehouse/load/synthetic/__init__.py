"""Generate topologies and traffic of any size, reproducibly.

`spec` describes the estate, and `generate` builds its snapshot and its messages.
"""
