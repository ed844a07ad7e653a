"""Ctrl-C and SIGTERM: handled, or put off, for a block. Python gives them to the main thread."""

import signal
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Final

_STOPPING: Final = (signal.SIGINT, signal.SIGTERM)


@contextmanager
def on_stop(handle: Callable[[int], None], *, once: bool = False) -> Iterator[None]:
    """For the block, Ctrl-C and SIGTERM call a function; in another thread nothing changes.

    Args:
        handle: is given the signal's number.
        once: the second signal of a kind does what it did before the block.
    """
    if threading.current_thread() is not threading.main_thread():
        yield
        return
    before = {x.value: signal.getsignal(x) for x in _STOPPING}

    def handler(number: int, _frame: object) -> None:
        if once:
            signal.signal(number, before[number])
        handle(number)

    try:
        for number in before:
            signal.signal(number, handler)
        yield
    finally:
        for number, earlier in before.items():
            signal.signal(number, earlier)


@contextmanager
def uninterrupted() -> Iterator[None]:
    """Put Ctrl-C and SIGTERM off until the block's end; a handler set within it is taken back."""
    caught: list[int] = []
    try:
        with on_stop(caught.append):
            yield
    finally:
        if caught:
            signal.raise_signal(caught[0])
