"""Run a built-in query, or the user's own, on a lake."""
