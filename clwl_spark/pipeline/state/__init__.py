"""The routing state in a lake's tables."""
