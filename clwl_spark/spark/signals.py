"""Handle or defer Ctrl-C and SIGTERM, and repeat work in the background."""

import signal
import sys
import threading
import weakref
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from typing import Final

# MERGED repeating:
# Something that is done again and again, beside a block.


@contextmanager
def repeating(
    do: Callable[[], object], seconds: float, faults: tuple[type[Exception], ...]
) -> Iterator[None]:
    """For the block, a thread does something now and then; its last turn ends before the block.

    Args:
        do: it.
        seconds: before the first turn, and between two.
        faults: with which a turn may fail; the next one comes all the same.
    """
    ended = threading.Event()

    def repeat() -> None:
        while not ended.wait(seconds):
            with suppress(*faults):
                do()

    thread = threading.Thread(target=repeat, name="clwl-repeating", daemon=True)
    thread.start()
    try:
        yield
    finally:
        ended.set()
        thread.join()


# MERGED signals:
# Ctrl-C and SIGTERM: handled, put off, or the end of a block. The main thread gets them.


_STOPPING: Final = (signal.SIGINT, signal.SIGTERM)
_LOOK_SECONDS: Final = 0.1


class StoppedError(BaseException):
    """A signal's number, raised in the main thread, so that Spark is shut down on the way out.

    It is no KeyboardInterrupt, whose stack Py4J would print.
    """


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
    # While Python shuts down, a handler is None and could not be restored.
    before = {x.value: old for x in _STOPPING if (old := signal.getsignal(x)) is not None}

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


@contextmanager
def ending_on_signals() -> Iterator[None]:
    """Ctrl-C and SIGTERM end the block, whatever fails on the way out.

    An exception that a handler raises can be lost: Python drops what is raised in a finalizer, and
    a library may catch everything. A signal whose exception is gone is therefore sent again.

    Raises:
        StoppedError: a signal has come.
    """
    is_in_background = signal.getsignal(signal.SIGINT) is signal.SIG_IGN
    come: list[int] = []
    lost: list[int] = []

    def watched(stop: StoppedError, number: int) -> StoppedError:
        weakref.finalize(stop, lost.append, number)
        return stop

    def end(number: int) -> None:
        if number == signal.SIGTERM or not is_in_background:
            come.append(number)
            raise watched(StoppedError(number), number)

    def send_again() -> None:
        if lost:
            signal.pthread_kill(threading.main_thread().ident or 0, lost.pop())

    try:
        with _dropped_quietly(), on_stop(end), repeating(send_again, _LOOK_SECONDS, ()):
            yield
    except Exception as error:
        if come:  # a scheduler ends Java too, which cannot be told to stop then
            raise StoppedError(come[0]) from error
        raise
    if come:
        raise StoppedError(come[0])


@contextmanager
def _dropped_quietly() -> Iterator[None]:
    """For the block, Python prints no stack of a `StoppedError` that it drops."""
    before = sys.unraisablehook
    sys.unraisablehook = lambda x: None if x.exc_type is StoppedError else before(x)
    try:
        yield
    finally:
        sys.unraisablehook = before
