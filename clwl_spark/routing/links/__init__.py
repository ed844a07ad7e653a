"""Stage 3, with hops: link each route to its ending, or to a plan on the next queue manager."""
