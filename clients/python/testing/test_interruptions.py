"""Exceptions that a signal's handler raises inside the client. It needs a cluster at CIRCLET_URL."""

import asyncio
import os
import signal
import socket
import sys
import threading
from collections.abc import Callable
from itertools import count
from types import FrameType
from typing import Any

from test_calls import WithBucket

import circlet
from circlet import AsyncCirclet, Circlet, UnavailableError


class TimeLimit(BaseException):
    pass


def interrupt_after_grant(calls: int) -> None:
    """Python runs a handler when a function begins. This raises there, so many calls after the grant."""
    numbers, is_granted = count(), False

    def trace(frame: FrameType, *_: object) -> None:
        nonlocal is_granted
        is_granted |= frame.f_code.co_qualname == "Response.json"
        caller = frame.f_back.f_code.co_filename if frame.f_back else ""
        # Python ignores an exception from the callback of a weak reference.
        counts = is_granted and "weakref" not in frame.f_code.co_filename
        if counts and caller.startswith(os.path.dirname(circlet.__file__)) and next(numbers) == calls:
            raise TimeLimit

    sys.settrace(trace)


class Interruptions(WithBucket):
    def expect_no_lock_left(self, enter: Callable[[int], object]) -> None:
        """Interrupts each moment between the grant and the block."""
        self.addCleanup(sys.settrace, None)
        failures = []  # As in a log of errors, they keep their frames from being collected.
        for calls in count():
            try:
                enter(calls)
                break
            except TimeLimit as failure:
                failures.append(failure)
            with self.keys.lock("k", wait=20):
                pass
        self.assertGreater(len(failures), 10)

    def test_a_thread_leaves_no_lock_held(self) -> None:
        mutex = self.keys.lock("k", ttl=600)

        def enter(calls: int) -> None:
            interrupt_after_grant(calls)
            with mutex:
                sys.settrace(None)

        self.expect_no_lock_left(enter)

    def test_a_task_leaves_no_lock_held(self) -> None:
        client, runner = AsyncCirclet(), self.enterContext(asyncio.Runner())
        self.addCleanup(lambda: runner.run(client.aclose()))
        mutex = client.atomic(self.name).lock("k", ttl=600)

        async def enter(calls: int) -> None:
            interrupt_after_grant(calls)
            async with mutex:
                sys.settrace(None)

        self.expect_no_lock_left(lambda calls: runner.run(enter(calls)))

    def test_the_timeout_error_of_a_handler_is_not_taken_for_that_of_a_socket(self) -> None:
        def named(number: int, frame: FrameType | None) -> None:
            raise TimeoutError("of the handler")

        def unnamed(*_: Any) -> None:
            raise TimeoutError("of the handler")

        def interrupt() -> None:
            self.enterContext(silent.accept()[0]).recv(1)
            signal.pthread_kill(threading.main_thread().ident or 0, signal.SIGUSR1)

        silent = self.enterContext(socket.create_server(("127.0.0.1", 0)))
        keys = Circlet(f"http://127.0.0.1:{silent.getsockname()[1]}").atomic("b")
        self.addCleanup(signal.signal, signal.SIGUSR1, signal.SIG_DFL)
        for handler in (named, unnamed):
            signal.signal(signal.SIGUSR1, handler)
            threading.Thread(target=interrupt).start()
            self.assertRaisesRegex(TimeoutError, "of the handler", keys.get, "k")
        self.assertRaisesRegex(UnavailableError, "no_response", keys.get, "k", deadline=0.1)
