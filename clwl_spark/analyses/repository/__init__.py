"""What each queue manager's cluster repository knows, and since when."""
