"""Check a cluster's design against the lint rules, which are gates."""
