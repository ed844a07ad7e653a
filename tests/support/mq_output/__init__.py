"""Write what MQ records, logs and answers."""
