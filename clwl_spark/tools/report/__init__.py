"""The HTML report on routed messages."""
