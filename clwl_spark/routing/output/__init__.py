"""Routed blocks become rows."""
