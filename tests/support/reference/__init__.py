"""An independent router in plain Python, written from the specification."""
