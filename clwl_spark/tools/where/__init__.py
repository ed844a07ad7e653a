"""Find a routed message, and locate it at a given time."""
