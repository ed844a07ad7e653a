"""Local folders, object stores and git revisions, behind one set of functions."""
