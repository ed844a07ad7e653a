"""Find the messages of a lake that are not routed yet, and read them."""
