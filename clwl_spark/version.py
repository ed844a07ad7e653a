"""The package's version, which both distributions share."""

from typing import Final

__version__: Final = "1.7.0"
