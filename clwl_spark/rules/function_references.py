"""Import a user's function from `module:function` or `module:function:data`, without Spark."""

import hashlib
import inspect
import sys
from collections.abc import Callable, Iterator, Mapping
from functools import partial
from importlib import import_module
from types import CodeType, FunctionType, ModuleType
from typing import Any, Final

from clwl_spark.errors import ExitFunctionError

USER_ERRORS: Final = (Exception, SystemExit)
"""What to catch from a user's function. `sys.exit()` would end a command as if it had succeeded."""


def import_function(reference: str, what: str, shape: str) -> Callable[[Any], Any] | None:
    """Import a user's exit from `module:function[:data]`; return None if the name is blank.

    Any data, like a queue manager's CLWLDATA, is passed as the function's second argument.

    Args:
        what: its name in errors, such as `message exit`.
        shape: its description in errors, such as `a function DataFrame -> DataFrame`.

    Raises:
        ExitFunctionError: there is no such module or function, or it takes other arguments.
    """
    if not reference:
        return None
    module_name, _, rest = reference.partition(":")
    function_name, _, data = rest.partition(":")
    try:
        function = getattr(import_module(module_name), function_name)
    except (ImportError, AttributeError, ValueError) as error:
        raise ExitFunctionError(
            f"{what} '{reference}' cannot be imported ({error}). Specify module:function, where "
            f"the module is on the Python path and the name is that of {shape}"
        ) from error
    except USER_ERRORS as error:
        raise ExitFunctionError(
            f"{what} '{reference}' cannot be imported ({type(error).__name__}: {error}). "
            "Fix the error in its module"
        ) from error
    if not callable(function):
        raise ExitFunctionError(
            f"{what} '{reference}' exists in that module but is not a function. After the colon, "
            "specify the name of a function"
        )
    arguments = (data,) if data else ()
    try:
        inspect.signature(function).bind(None, *arguments)
    except (TypeError, ValueError) as error:
        advice = "no data" if arguments else "data, as in module:function:DATA"
        raise ExitFunctionError(
            f"{what} '{reference}' does not accept the arguments that clwl passes ({error}). "
            f"Specify {advice}"
        ) from error
    return lambda destinations: function(destinations, *arguments)


def fingerprint(reference: str) -> str:
    """Return a text that changes with the name, the data and the code of a valid reference.

    The code includes the user's own functions, classes and constants that it refers to. They are
    taken as they were imported, because their files may have been edited since.
    """
    if not reference:
        return ""
    module_name, _, rest = reference.partition(":")
    function = getattr(import_module(module_name), rest.partition(":")[0])
    package = module_name.partition(".")[0]
    parts = _UserCode(module_name if package == "clwl_spark" else package).describe(function)
    return f"{reference} {hashlib.sha256(repr(list(parts)).encode()).hexdigest()[:16]}"


class _UserCode:
    """Describes the objects of one package, and of modules that are not installed libraries."""

    def __init__(self, package: str) -> None:
        self._package = package
        self._seen: dict[int, object] = {}

    def describe(self, value: object) -> Iterator[str]:
        """Yield texts that are the same in every process for the same code and constants."""
        if isinstance(value, str | bytes | int | float | None):
            yield repr(value)
        elif isinstance(value, set | frozenset):
            yield from sorted(text for member in value for text in self.describe(member))
        elif id(value) not in self._seen:
            self._seen[id(value)] = value  # Keeping the object keeps its ID unique.
            yield type(value).__name__
            for part in self._parts(value):
                yield from self.describe(part)

    def _parts(self, value: object) -> list[object]:
        if isinstance(value, list | tuple | Mapping):
            return list(value.items() if isinstance(value, Mapping) else value)
        if isinstance(value, CodeType):
            return [value.co_code, value.co_names, value.co_consts]
        if isinstance(value, partial):
            return [value.func, value.args, value.keywords]
        owner = value if isinstance(value, FunctionType | type) else type(value)
        if not self._is_own(owner.__module__):
            # A library's decorator, such as functools.cache, keeps the user's function here.
            return [inspect.getattr_static(value, "__wrapped__", None)]
        if isinstance(value, FunctionType):
            return [value.__code__, value.__defaults__, value.__kwdefaults__, *self._used(value)]
        attributes = getattr(value, "__dict__", {})
        return [type(value), *(item for item in attributes.items() if item[0] != "__firstlineno__")]

    def _used(self, function: FunctionType) -> Iterator[object]:
        yield from inspect.getclosurevars(function).nonlocals.values()
        names = _names_in(function.__code__)
        used = [function.__globals__.get(name) for name in names]
        for value in used:
            if not isinstance(value, ModuleType):
                yield value
            elif self._is_own(value.__name__):
                members = (vars(value).get(name) for name in names)
                used += [member for member in members if not any(member is old for old in used)]

    def _is_own(self, module_name: str | None) -> bool:
        package = (module_name or "builtins").partition(".")[0]
        if f"{module_name}.".startswith(f"{self._package}."):
            return True
        file = getattr(sys.modules.get(package), "__file__", None) or ""
        is_library = package in {"clwl_spark", *sys.stdlib_module_names} or "-packages" in file
        return not is_library


def _names_in(code: CodeType) -> list[str]:
    inner = (constant for constant in code.co_consts if isinstance(constant, CodeType))
    return [*code.co_names, *(name for function in inner for name in _names_in(function))]
