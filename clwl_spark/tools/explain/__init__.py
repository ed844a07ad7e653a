"""Explain where one put goes, and why."""
