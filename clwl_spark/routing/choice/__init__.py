"""Stage 5: choose each message's first route, in the order of its sender's puts."""
