"""Checks that turn flows into findings, and the quality gates on snapshots and outcomes."""
