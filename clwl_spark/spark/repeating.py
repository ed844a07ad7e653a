"""Something that is done again and again, beside a block."""

import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress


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
