"""Find the weights that give wanted shares, or the definitions for a new host."""
