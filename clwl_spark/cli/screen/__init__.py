"""Text and HTML that all commands share, and the screens of the lake's own commands."""
