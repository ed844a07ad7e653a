"""The migration from format 11, of release 2.0, to format 12. `steps.py` lists what it does."""
