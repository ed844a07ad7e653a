"""Write outcomes as files of a lake's table."""
