"""Read what a command shows or writes."""
