"""Kill or disturb a run. `writes` is the mechanism; the rest are lakes and programs that use it."""
