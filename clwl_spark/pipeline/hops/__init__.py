"""Route and store the later hops of a lake's messages."""
