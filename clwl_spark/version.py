"""The package's version, which both distributions share."""

from typing import Final

__version__: Final = "3.0.0.dev0"
