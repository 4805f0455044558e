"""The threads that keep a client's locks. It needs a cluster at CIRCLET_URL."""

import threading
from contextlib import ExitStack
from queue import SimpleQueue
from typing import Any
from unittest.mock import patch

from test_calls import WithBucket, requests

from circlet import Lock, LockLostError
from circlet._http import Http, Request


class Leases(WithBucket):
    def setUp(self) -> None:
        super().setUp()
        self.renewed = SimpleQueue[bool]()
        renew = Http.try_renewal

        async def observed(http: Http, request: Request, end: float) -> bool:
            if request.path.endswith("/failing"):
                return False
            self.renewed.put(result := await renew(http, request, end))
            return result

        self.enterContext(patch.object(Http, "try_renewal", observed))
        self.enterContext(patch("circlet._scheduler.WORKERS_MAX", 1))
        # A lease of a minute is renewed every 60 ms.
        self.enterContext(patch("circlet._lease.RENEW_WITH_LEFT", 0.899))

    def expect_renewals(self, count: int) -> None:
        count += self.renewed.qsize()
        self.assertEqual([self.renewed.get(timeout=30) for _ in range(count)], [True] * count)

    def test_locks_share_their_threads_which_end_with_the_last_lock(self) -> None:
        before = set(threading.enumerate())
        with ExitStack() as stack:
            for number in range(10):
                stack.enter_context(self.keys.lock(str(number), ttl=60))
            with requests() as through_httpx:
                self.expect_renewals(20)
            threads = set(threading.enumerate()) - before
        self.assertEqual((len(threads), through_httpx), (2, []))
        for thread in threads:
            thread.join(30)
            self.assertFalse(thread.is_alive())

    def test_neither_a_hung_retry_nor_a_slow_on_lost_holds_up_another_lock(self) -> None:
        lost, ending, send = threading.Event(), threading.Event(), Lock._send

        def hang(lock: Lock, *given: Any) -> Any:
            ending.wait()
            return send(lock, *given)

        def on_lost() -> None:
            lost.set()
            ending.wait()

        with self.assertRaises(LockLostError), ExitStack() as stack:
            stack.enter_context(patch.object(Lock, "_send", hang))
            stack.enter_context(self.keys.lock("healthy", ttl=60))
            stack.enter_context(self.keys.lock("failing", ttl=2, on_lost=on_lost))
            stack.callback(ending.set)
            self.assertTrue(lost.wait(30))
            self.expect_renewals(3)
