"""Stage 6: turn the integers that routing produces into rows of `outcomes` and `hops`."""
