"""Link the recorded puts of receiving channels to their messages. Source: SEMANTICS 15."""
