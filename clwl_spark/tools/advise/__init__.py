"""Find the weights for the stated intent or for wanted shares, or a new host's definitions."""
