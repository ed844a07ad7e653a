"""Generate topologies and traffic of any size, reproducibly."""
