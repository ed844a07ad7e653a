"""Handle or defer Ctrl-C and SIGTERM, and repeat work in the background."""

import signal
import sys
import threading
import weakref
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from typing import Final


@contextmanager
def repeating_in_background(
    do: Callable[[], object], seconds: float, faults: tuple[type[Exception], ...]
) -> Iterator[None]:
    """Call a function every `seconds` in a thread during the block, ignoring `faults`.

    The first call comes after one interval, and the last one ends before the block does.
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


_STOPPING: Final = (signal.SIGINT, signal.SIGTERM)
_LOOK_SECONDS: Final = 0.1


class StoppedError(BaseException):
    """A signal's number, raised in the main thread so that Spark is shut down on the way out.

    It is not a KeyboardInterrupt, because Py4J would print that one's stack.
    """


@contextmanager
def on_stop(handle: Callable[[int], None], *, once: bool = False) -> Iterator[None]:
    """During the block, call `handle` with the number of a Ctrl-C or SIGTERM.

    With `once`, the second signal of a kind goes to the earlier handler. Outside the main thread
    nothing changes.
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
    """Defer Ctrl-C and SIGTERM until the block ends, and undo any handler that is set in it."""
    caught: list[int] = []
    try:
        with on_stop(caught.append):
            yield
    finally:
        if caught:
            signal.raise_signal(caught[0])


@contextmanager
def ending_on_signals() -> Iterator[None]:
    """End the block with `StoppedError` on Ctrl-C or SIGTERM, whatever fails on the way out.

    An exception that a handler raises can be lost: Python drops what is raised in a finalizer, and
    a library may catch everything. A signal whose exception is gone is therefore sent again.
    """
    is_in_background = signal.getsignal(signal.SIGINT) is signal.SIG_IGN
    received: list[int] = []
    lost: list[int] = []

    def watched(stop: StoppedError, number: int) -> StoppedError:
        """Note the signal as lost if its exception is garbage-collected."""
        weakref.finalize(stop, lost.append, number)
        return stop

    def end(number: int) -> None:
        if number == signal.SIGTERM or not is_in_background:
            received.append(number)
            raise watched(StoppedError(number), number)

    def send_again() -> None:
        if lost:
            signal.pthread_kill(threading.main_thread().ident or 0, lost.pop())

    try:
        with (
            _hiding_dropped_stops(),
            on_stop(end),
            repeating_in_background(send_again, _LOOK_SECONDS, ()),
        ):
            yield
    except Exception as error:
        if received:  # a scheduler also kills the JVM, so stopping it fails
            raise StoppedError(received[0]) from error
        raise
    if received:
        raise StoppedError(received[0])


@contextmanager
def _hiding_dropped_stops() -> Iterator[None]:
    before = sys.unraisablehook
    sys.unraisablehook = lambda x: None if x.exc_type is StoppedError else before(x)
    try:
        yield
    finally:
        sys.unraisablehook = before
