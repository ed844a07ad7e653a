"""Keep track of which messages have their later hops in `hops`. Start with `coverage`."""
