"""Follow one put across queue managers."""
