"""Assertions about a cluster, for the CI of an MQ configuration."""
