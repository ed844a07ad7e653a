"""One module or folder for each question that clwl answers."""
