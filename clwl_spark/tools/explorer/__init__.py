"""`clwl serve`: a read-only JSON API over the other tools, and the page that uses it."""
