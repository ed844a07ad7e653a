"""Explain what each channel stop did with one waiting message."""
