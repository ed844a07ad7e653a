"""The conflicts and costs of a snapshot's cluster topics."""
