"""Refer to a module without importing it yet."""

from importlib import import_module


class LazyModule:
    """Imports a module on first use, so that `typing.get_type_hints` can resolve its names."""

    def __init__(self, name: str) -> None:
        self._name = name

    def __getattr__(self, member: str) -> object:
        return getattr(import_module(self._name), member)
