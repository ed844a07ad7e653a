"""Import Great Expectations with its telemetry off. Other modules import its names from here."""

import importlib.util
import logging
import os
import sys
import warnings
from collections.abc import Iterator
from contextlib import contextmanager
from types import ModuleType
from typing import Final

os.environ.setdefault("GX_ANALYTICS_ENABLED", "False")
warnings.filterwarnings("ignore", module=r"great_expectations|marshmallow")

# Great Expectations imports Spark Connect. That mistakes a process whose main module has no file
# (`python -c`, a parallel test worker) for its own doctest run, and exits.
if _lent_file := not hasattr(sys.modules["__main__"], "__file__"):
    sys.modules["__main__"].__file__ = __file__

_DEFERRED: Final = ("altair", "scipy.sparse", "scipy.stats")
"""Libraries that it imports for only a few expectations. They take a third of its import time."""


class _LazyModule(ModuleType):
    """A module that is executed when one of its attributes is first read.

    In Python 3.11, importlib's LazyLoader counts an `import` statement as such a read.
    """

    def __getattr__(self, name: str) -> object:
        """Execute the module, and return its attribute."""
        self.__class__ = ModuleType  # type: ignore[assignment]
        if self.__spec__ is not None and self.__spec__.loader is not None:
            self.__spec__.loader.exec_module(self)
        return getattr(self, name)


def _defer_import(name: str) -> None:
    """Register a lazy stand-in for a module, unless it is already imported."""
    spec = importlib.util.find_spec(name)
    if spec is None or name in sys.modules:
        return
    module = importlib.util.module_from_spec(spec)
    module.__class__ = _LazyModule
    sys.modules[name] = module
    parent, _, child = name.rpartition(".")
    if parent:
        setattr(sys.modules[parent], child, module)


def _is_clwl_process() -> bool:
    """Return whether this process is the `clwl` program, run as a script or with `python -m`."""
    start = getattr(sys.modules["__main__"], "run", None)
    return getattr(start, "__globals__", {}).get("__package__") == "clwl_spark"


# Stand-ins save the command over a second, but must never replace a module in someone's notebook.
# Without Great Expectations these may be missing too, and it is what has to be installed.
if _is_clwl_process() and importlib.util.find_spec("great_expectations"):
    for _name in _DEFERRED:
        _defer_import(_name)

import great_expectations as gx  # noqa: E402  (its telemetry is switched off before)
from great_expectations.core import (  # noqa: E402
    ExpectationSuiteValidationResult,
    ExpectationValidationResult,
    RunIdentifier,
)
from great_expectations.data_context.types.base import ProgressBarsConfig  # noqa: E402
from great_expectations.data_context.types.resource_identifiers import (  # noqa: E402
    ExpectationSuiteIdentifier,
    ValidationResultIdentifier,
)
from great_expectations.exceptions.exceptions import (  # noqa: E402
    ExpectationNotFoundError,
    GreatExpectationsError,
)
from great_expectations.expectations.expectation import ColumnMapExpectation  # noqa: E402
from great_expectations.expectations.expectation import Expectation as GxExpectation  # noqa: E402
from great_expectations.expectations.metadata_types import FailureSeverity  # noqa: E402
from great_expectations.expectations.registry import get_expectation_impl  # noqa: E402

if _lent_file:
    del sys.modules["__main__"].__file__

__all__ = [
    "ColumnMapExpectation",
    "ExpectationNotFoundError",
    "ExpectationSuiteIdentifier",
    "ExpectationSuiteValidationResult",
    "ExpectationValidationResult",
    "FailureSeverity",
    "GreatExpectationsError",
    "GxExpectation",
    "ProgressBarsConfig",
    "RunIdentifier",
    "ValidationResultIdentifier",
    "get_expectation_impl",
    "gx",
    "silence_gx",
]


@contextmanager
def silence_gx() -> Iterator[None]:
    """Suppress the logs and warnings of Great Expectations, which repeat its results."""
    logger = logging.getLogger("great_expectations")
    before = logger.level
    logger.setLevel(logging.CRITICAL)
    try:
        with warnings.catch_warnings():
            warnings.simplefilter("ignore")
            yield
    finally:
        logger.setLevel(before)
