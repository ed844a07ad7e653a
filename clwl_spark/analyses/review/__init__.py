"""Review a change to MQ definitions before it is deployed."""
