"""Reject invalid messages, and pack the others into blocks."""
