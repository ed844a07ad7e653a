"""Follow one hop's outcomes to their dispositions, and to the messages of the next hop."""
