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
_UNREGISTERED: Final[list[tuple[Callable[..., Any], dict[str, bool]]]] = []
"""The helpers that are not yet registered with numba, each with its compiler options."""
_COMPILE_LOCK: Final = Lock()
_INTERPRETING: Final = ContextVar("interpreting", default=False)
"""True inside a loop that runs as plain Python; the loops that it calls then do so too."""
INTERPRETED_STEPS: Final = 1_000_000
"""Steps that a loop may interpret per process: about as long as numba takes with a warm cache."""


def compiled(loop: Loop) -> Loop:
    """Compile a loop with `njit` on first use, and cache it for other processes."""
    return cast("Loop", _LazyDispatcher(loop))


def compiled_unless_small(steps: Callable[..., int]) -> Callable[[Loop], Loop]:
    """Build a decorator that runs a loop as plain Python until it is worth compiling with numba.

    That is after `INTERPRETED_STEPS` iterations of its innermost loops, which `steps` estimates
    from each call's arguments.
    """

    def decorate(loop: Loop) -> Loop:
        return cast("Loop", _LazyDispatcher(loop, steps))

    return decorate


def compile_now(loop: Callable[..., Any]) -> Callable[..., Any]:
    """Return a lazily compiled loop's numba dispatcher, bypassing the plain Python mode."""
    return cast("_LazyDispatcher", loop).dispatcher()


def run_interpreted(loop: Callable[..., Any], *arguments: object, **keywords: object) -> object:
    """Run a numba loop, and the loops that it calls, as plain Python."""
    token = _INTERPRETING.set(True)
    try:
        return loop(*arguments, **keywords)
    finally:
        _INTERPRETING.reset(token)


def internal(helper: Loop) -> Loop:
    """Mark a helper that numba compiles with the loops that call it. Python calls it uncompiled."""
    _UNREGISTERED.append((helper, {"_nrt": True}))
    return helper


def inlined(helper: Loop) -> Loop:
    """Mark a helper like `internal`, but for work per message: a compiled call of it is free.

    It is inlined, and counts no references to arrays. That counting would take several times as
    long as choosing a route. So the helper must not create or return an array, and no function that
    it calls may return one. The loop over the messages must itself be in such a helper.
    """
    _UNREGISTERED.append((helper, {"_nrt": False, "forceinline": True}))
    return helper


class _LazyDispatcher:
    """A proxy for numba's dispatcher of a loop, which creates the real one on first use."""

    def __init__(
        self, loop: Callable[..., Any], estimate_steps: Callable[..., int] | None = None
    ) -> None:
        update_wrapper(self, loop)
        self._loop = loop
        self._estimate_steps = estimate_steps
        self._steps_done = 0
        self._dispatcher: Callable[..., Any] | None = None

    def __call__(self, *arguments: object, **keywords: object) -> object:
        """Run the loop, compiled or as plain Python."""
        if _INTERPRETING.get():
            return self._loop(*arguments, **keywords)
        if self._dispatcher is None and self._estimate_steps is not None:
            self._steps_done += self._estimate_steps(*arguments, **keywords)
            if self._steps_done <= INTERPRETED_STEPS:
                return run_interpreted(self._loop, *arguments, **keywords)
        compiled_loop = self._dispatcher or self.dispatcher()
        return compiled_loop(*arguments, **keywords)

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
                helper, helper_options = _UNREGISTERED.pop()
                register_jitable(no_cfunc_wrapper=True, **helper_options)(helper)
            if self._dispatcher is None:
                options: dict[str, Any] = {"no_cfunc_wrapper": True, "_nrt": True}
                try:
                    self._dispatcher = njit(cache=True, **options)(self._loop)
                except RuntimeError:
                    self._dispatcher = njit(**options)(self._loop)
            return self._dispatcher
