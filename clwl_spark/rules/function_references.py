"""Import a user's function from `module:function` or `module:function:data`, without Spark."""

import inspect
from collections.abc import Callable
from importlib import import_module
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
