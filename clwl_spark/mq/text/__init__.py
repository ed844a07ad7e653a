"""Read users' files safely: limits, encodings, archives, cleaning, and JSON and YAML parsers."""
