"""Name resolution, the rules and the choice of a route, without Spark or pandas."""
