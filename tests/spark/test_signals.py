"""What a thread repeats beside a block: turn after turn, and never after the block."""

import threading

import pytest

from clwl_spark.spark.signals import repeating_in_background

PATIENCE = 60
"""Seconds after which a test gives up; none that passes waits for them."""


def test_a_turn_that_fails_as_it_may_is_followed_by_the_next():
    faults, done = [KeyError(), FileNotFoundError()], threading.Event()

    def turn() -> None:
        if faults:
            raise faults.pop()
        done.set()

    with repeating_in_background(turn, 0, (OSError, KeyError)):
        assert done.wait(PATIENCE)


def test_any_other_failure_is_not_hushed_up(monkeypatch):
    told, done = [], threading.Event()
    monkeypatch.setattr(threading, "excepthook", lambda x: (told.append(x.exc_type), done.set()))
    with repeating_in_background(lambda: 1 / 0, 0, (OSError,)):
        assert done.wait(PATIENCE)
    assert told == [ZeroDivisionError]


def test_a_short_block_has_no_turn_and_does_not_wait_for_one():
    turns = []
    with repeating_in_background(lambda: turns.append(1), 24 * 3600, ()):
        pass
    assert turns == []


def test_the_thread_has_ended_when_a_block_that_fails_is_left():
    threads, begun, leaving = set(), threading.Event(), threading.Event()

    def turn() -> None:
        threads.add(threading.current_thread())
        begun.set()
        leaving.wait(PATIENCE)

    def block() -> None:
        with repeating_in_background(turn, 0, (OSError,)):
            assert begun.wait(PATIENCE)
            leaving.set()
            raise InterruptedError

    with pytest.raises(InterruptedError):
        block()
    assert [(x.is_alive(), x.daemon) for x in threads] == [(False, True)]
