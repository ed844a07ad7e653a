"""The explorer: a read-only JSON API over `commands`, and the page that uses it."""
