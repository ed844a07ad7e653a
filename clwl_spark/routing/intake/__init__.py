"""Stage 1: validate each message, and reject it or give it a plan ID."""
