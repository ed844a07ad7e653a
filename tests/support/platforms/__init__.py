"""Servers and libraries of data platforms, and the jobs that tests submit to them."""
