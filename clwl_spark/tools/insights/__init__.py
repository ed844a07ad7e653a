"""What decides routing in a whole topology, for all of its traffic."""
