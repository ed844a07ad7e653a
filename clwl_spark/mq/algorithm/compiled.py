"""Decorators that compile loops with numba on first use, and cache them on disk if possible.

numba is imported when the first loop is compiled: many commands import loops and call none, and
little work is done sooner in plain Python (`compiled_unless_small`). Within a loop, copy arrays
cell by cell: for `a[:] = b`, numba compiles an error message and much of its string library.
"""

from collections.abc import Callable
from contextvars import ContextVar
from functools import update_wrapper
from threading import Lock
from typing import Any, Final, TypeVar, cast

Loop = TypeVar("Loop", bound=Callable[..., Any])
_UNREGISTERED: Final[list[Callable[..., Any]]] = []
"""The `internal` helpers that are not yet registered with numba."""
_COMPILE_LOCK: Final = Lock()
_INTERPRETING: Final = ContextVar("interpreting", default=False)
"""True inside a loop that runs as plain Python; the loops that it calls then do so too."""
INTERPRETED_STEPS: Final = 1_000_000
"""Steps that a loop may interpret per process: about as long as numba takes with a warm cache."""


def compiled(loop: Loop) -> Loop:
    """Compile a loop with `njit` on first use, and cache it for other processes."""
    return _compile_lazily(loop, _nrt=True)


def compiled_unless_small(steps: Callable[..., int]) -> Callable[[Loop], Loop]:
    """Build a decorator that runs a loop as plain Python until it is worth compiling with numba.

    That is after `INTERPRETED_STEPS` iterations of its innermost loops, which `steps` estimates
    from each call's arguments.
    """

    def decorate(loop: Loop) -> Loop:
        return cast("Loop", _LazyDispatcher(loop, {"_nrt": True}, steps))

    return decorate


def compile_now(loop: Callable[..., Any]) -> Callable[..., Any]:
    """Return a lazily compiled loop's numba dispatcher, bypassing the plain Python mode."""
    return cast("_LazyDispatcher", loop).dispatcher()


def run_interpreted(loop: Callable[..., Any], *arguments: object, **keywords: object) -> object:
    """Run a numba loop, and the loops that it calls, as plain Python."""
    before = _INTERPRETING.set(True)
    try:
        return loop(*arguments, **keywords)
    finally:
        _INTERPRETING.reset(before)


def compiled_without_refcounts(loop: Loop) -> Loop:
    """Compile a loop that creates and returns no arrays, without counting references to any.

    For tuples of arrays, that counting is most of a short call's time. numba fails to compile such
    a loop if it creates an array, and no function that it calls may return one.
    """
    return _compile_lazily(loop, _nrt=False)


def internal(loop: Loop) -> Loop:
    """Mark a helper that numba compiles with the loops that call it. Python calls it uncompiled."""
    _UNREGISTERED.append(loop)
    return loop


def inlined(loop: Loop) -> Loop:
    """Decorate a helper so that numba inlines it into the loops that call it."""
    return _compile_lazily(loop, inline="always")


def _compile_lazily(loop: Loop, **options: object) -> Loop:
    """Wrap a function so that numba compiles it on its first call."""
    return cast("Loop", _LazyDispatcher(loop, options))


class _LazyDispatcher:
    """A proxy for numba's dispatcher of a loop, which creates the real one on first use."""

    def __init__(
        self,
        loop: Callable[..., Any],
        options: dict[str, Any],
        steps: Callable[..., int] | None = None,
    ) -> None:
        update_wrapper(self, loop)
        self._loop, self._options = loop, {"no_cfunc_wrapper": True, **options}
        self._steps, self._steps_done = steps, 0
        self._made: Callable[..., Any] | None = None

    def __call__(self, *arguments: object, **keywords: object) -> object:
        """Run the loop, compiled or as plain Python."""
        if _INTERPRETING.get():
            return self._loop(*arguments, **keywords)
        if self._made is None and self._steps is not None:
            self._steps_done += self._steps(*arguments, **keywords)
            if self._steps_done <= INTERPRETED_STEPS:
                return run_interpreted(self._loop, *arguments, **keywords)
        return (self._made or self.dispatcher())(*arguments, **keywords)

    def __getattr__(self, name: str) -> object:
        """Forward numba's questions about a called loop, such as its type, to the dispatcher."""
        return getattr(self.dispatcher(), name)

    def __reduce__(self) -> str:
        """Pickle the loop by name, like a function."""
        return self._loop.__qualname__

    def dispatcher(self) -> Callable[..., Any]:
        """Return numba's dispatcher. It has no disk cache if no folder is writable."""
        with _COMPILE_LOCK:
            from numba import njit  # noqa: PLC0415
            from numba.extending import register_jitable  # noqa: PLC0415

            while _UNREGISTERED:
                register_jitable(no_cfunc_wrapper=True, _nrt=True)(_UNREGISTERED.pop())
            if self._made is None:
                try:
                    self._made = njit(cache=True, **self._options)(self._loop)
                except RuntimeError:
                    self._made = njit(**self._options)(self._loop)
            return self._made
