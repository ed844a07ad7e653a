"""Interrupt or disturb a run, and the programs of `make soak`."""
