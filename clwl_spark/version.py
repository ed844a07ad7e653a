"""The package's version, which both distributions share."""

from typing import Final

__version__: Final = "2.0.0"
