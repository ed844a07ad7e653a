"""Import Great Expectations with its telemetry off. Other modules import its names from here."""

# ruff: noqa: E402  (the telemetry is switched off before the imports)
# mypy: disable-error-code="attr-defined"

import logging
import os
import sys
import warnings
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, redirect_stdout
from importlib import import_module
from importlib.util import find_spec
from types import ModuleType
from typing import Final

os.environ.setdefault("GX_ANALYTICS_ENABLED", "False")
warnings.filterwarnings("ignore", module=r"great_expectations|marshmallow")

# Great Expectations imports Spark Connect. That mistakes a process whose main module has no file
# (`python -c`, a parallel test worker) for its own doctest run, and exits.
_lent_file = not hasattr(sys.modules["__main__"], "__file__")
if _lent_file:
    sys.modules["__main__"].__file__ = __file__

_DEFERRED: Final = ("altair", "scipy.sparse", "scipy.stats")
"""Libraries that it imports for only a few expectations. They take a third of its import time."""


class _StandIn(ModuleType):
    """Takes a module's place, and imports it when one of its attributes is first read.

    importlib's LazyLoader would stay in `sys.modules`, where the user's own code would find it.
    """

    def __getattr__(self, name: str) -> object:
        self.withdraw()
        return getattr(import_module(self.__name__), name)

    def withdraw(self) -> None:
        if sys.modules.get(self.__name__) is self:
            del sys.modules[self.__name__]


@contextmanager
def _deferring_imports() -> Iterator[None]:
    """Give stand-ins for `_DEFERRED` to the modules that are imported in the block."""
    with ExitStack() as stack:
        # Without Great Expectations these may be missing too, and it is what has to be installed.
        for name in _DEFERRED if find_spec("great_expectations") else ():
            if name not in sys.modules:
                sys.modules[name] = stand_in = _StandIn(name)
                stack.callback(stand_in.withdraw)
        yield


def _is_clwl_process() -> bool:
    # Either way, the main module has the function `run` of `clwl_spark.__main__`.
    entry_point = getattr(sys.modules["__main__"], "run", None)
    return getattr(entry_point, "__globals__", {}).get("__package__") == "clwl_spark"


with _deferring_imports():
    import great_expectations as gx

from great_expectations.checkpoint import ActionContext, CheckpointResult, UpdateDataDocsAction
from great_expectations.core import (
    ExpectationSuiteValidationResult,
    ExpectationValidationResult,
    RunIdentifier,
)
from great_expectations.data_context import AbstractDataContext, project_manager, set_context
from great_expectations.data_context.types.base import (
    DataContextConfig,
    InMemoryStoreBackendDefaults,
    ProgressBarsConfig,
)
from great_expectations.data_context.types.resource_identifiers import (
    ExpectationSuiteIdentifier,
    ValidationResultIdentifier,
)
from great_expectations.exceptions.exceptions import (
    DataContextRequiredError,
    ExpectationNotFoundError,
    GreatExpectationsError,
)
from great_expectations.expectations.expectation import ColumnMapExpectation
from great_expectations.expectations.expectation import Expectation as GxExpectation
from great_expectations.expectations.expectation_configuration import ExpectationConfiguration
from great_expectations.expectations.metadata_types import FailureSeverity
from great_expectations.expectations.registry import get_expectation_impl
from great_expectations.validator.validation_statistics import calc_validation_statistics

if _lent_file:
    del sys.modules["__main__"].__file__

__all__ = [
    "AbstractDataContext",
    "ActionContext",
    "CheckpointResult",
    "ColumnMapExpectation",
    "DataContextConfig",
    "ExpectationConfiguration",
    "ExpectationNotFoundError",
    "ExpectationSuiteIdentifier",
    "ExpectationSuiteValidationResult",
    "ExpectationValidationResult",
    "FailureSeverity",
    "GreatExpectationsError",
    "GxExpectation",
    "InMemoryStoreBackendDefaults",
    "ProgressBarsConfig",
    "RunIdentifier",
    "UpdateDataDocsAction",
    "ValidationResultIdentifier",
    "calc_validation_statistics",
    "get_expectation_impl",
    "gx",
    "silence_gx",
    "using_context",
]


@contextmanager
def silence_gx(*, keep_log: bool = False) -> Iterator[None]:
    """Suppress the logs and warnings of Great Expectations, which repeat its results."""
    logger = logging.getLogger("great_expectations")
    before = logger.level
    logger.setLevel(before if keep_log else logging.CRITICAL)
    try:
        with warnings.catch_warnings(), ExitStack() as stack:
            warnings.simplefilter("ignore")
            if _is_clwl_process():  # It and the user's actions can print, which would break --json.
                stack.enter_context(redirect_stdout(sys.stderr))
            yield
    finally:
        logger.setLevel(before)


@contextmanager
def using_context(context: AbstractDataContext | None) -> Iterator[None]:
    """Make a context, if given, the current one in a block, and then restore the user's.

    Great Expectations has one current context per process, which `get_context` replaces.
    """
    try:
        before = project_manager.get_current_project()
    except DataContextRequiredError:
        before = None
    if context is not None:
        set_context(context)
    try:
        yield
    finally:
        if before is not None:
            set_context(before)
