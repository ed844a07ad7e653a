"""Convert the table `hops` to a view. It is a part of format 12, but format 11 needs it first."""
