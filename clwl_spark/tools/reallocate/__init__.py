"""Reallocation: when a channel stops, its waiting messages are routed again."""
