"""Loops that numba compiles, and keeps compiled where it can write.

Whoever comes first waits for the compiler. Within a loop, arrays are copied cell by cell: for
`a[:] = b` numba compiles the wording of an error, and much of its library of strings with it.
"""

from collections.abc import Callable
from typing import Any, TypeVar

from numba import njit
from numba.extending import register_jitable

Loop = TypeVar("Loop", bound=Callable[..., Any])


def compiled(loop: Loop) -> Loop:
    """As `njit`, and what was compiled is kept for other processes."""
    return _compiled(loop, _nrt=True)


def borrowing(loop: Loop) -> Loop:
    """As `compiled`, of a loop that makes no array, is given none by a call, and returns none.

    It counts no references to the arrays that it is called with. Of tuples of arrays that counting
    is most of a short call's time. numba refuses to compile it where it makes an array.
    """
    return _compiled(loop, _nrt=False)


def internal(loop: Loop) -> Loop:
    """A part of compiled loops, and kept with them. Called by Python, it is plain Python."""
    made: Loop = register_jitable(no_cfunc_wrapper=True, _nrt=True)(loop)
    return made


def inlined(loop: Loop) -> Loop:
    """As `compiled`, in the place of each call."""
    return _compiled(loop, inline="always")


def _compiled(loop: Loop, **options: Any) -> Loop:  # noqa: ANN401  (as `njit`)
    """The loop; each process compiles it where neither the package nor a cache can be written."""
    options["no_cfunc_wrapper"] = True
    try:
        made: Loop = njit(cache=True, **options)(loop)
    except RuntimeError:
        made = njit(**options)(loop)
    return made
