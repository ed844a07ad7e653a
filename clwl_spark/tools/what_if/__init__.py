"""Compare where puts go in a snapshot and in a changed copy of it."""
