"""Refusals, outages and closing. It needs a cluster at CIRCLET_URL."""

import asyncio
import itertools
import os
import signal
import socket
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from typing import Any
from unittest.mock import Mock, patch

import httpx
from test_calls import WithBucket, requests

from circlet import AsyncCirclet, Circlet, CircletError, LockHeldError, UnavailableError


@contextmanager
def failing(times: int, fault: Callable[[httpx.Request], httpx.Response]) -> Iterator[list[httpx.Request]]:
    """Lets `fault` handle so many requests of the blocking client, which hardly pauses between them."""
    send, numbers = httpx.HTTPTransport.handle_request, itertools.count()

    def handle(transport: httpx.HTTPTransport, request: httpx.Request) -> httpx.Response:
        return fault(request) if next(numbers) < times else send(transport, request)

    with (
        patch.object(httpx.HTTPTransport, "handle_request", handle),
        patch("circlet._http.random.uniform", return_value=0.001),
        patch("circlet._http.log"),
        requests() as seen,
    ):
        yield seen


def refuse(_: httpx.Request) -> httpx.Response:
    raise httpx.ConnectError("refused")


def distrust(_: httpx.Request) -> httpx.Response:
    raise httpx.ConnectError("[SSL: CERTIFICATE_VERIFY_FAILED]")


def proxy(status: int) -> Callable[[httpx.Request], httpx.Response]:
    return lambda _: httpx.Response(status)


class Failures(WithBucket):
    def test_a_refusal_leaves_the_connection_in_use(self) -> None:
        async def main() -> None:
            async with AsyncCirclet() as client:
                for _ in range(5):
                    self.assertIsNone(self.keys.put_if("k", None, 2))
                    self.assertIsNone(await client.atomic(self.name).put_if("k", None, 2))

        self.keys.set("k", 1)
        connect = Mock(wraps=socket.socket.connect)
        with patch.object(socket.socket, "connect", lambda *given: connect(*given)):
            asyncio.run(main())
        self.assertEqual(connect.call_count, 1)

    def test_a_call_and_a_new_watch_outlast_many_failed_attempts(self) -> None:
        for number, fault in enumerate((refuse, proxy(502)), 1):
            with failing(20, fault):
                self.assertEqual(self.keys.increment("n"), number)
            with failing(20, fault):
                self.assertEqual(next(self.keys.watch("n")).value, number)

    def test_a_call_and_a_new_watch_end_by_the_deadline_with_the_cause(self) -> None:
        keys = Circlet(deadline=1.2).atomic(self.name)
        with failing(10**9, refuse):
            with self.assertRaisesRegex(UnavailableError, "unreachable") as raised:
                keys.increment("n")
            self.assertFalse(raised.exception.outcome_unknown)
            self.assertRaisesRegex(UnavailableError, "unreachable", next, keys.watch("n"))

    def test_a_retry_that_the_deadline_cuts_short_keeps_the_cause_and_makes_the_outcome_unknown(self) -> None:
        def hang(request: httpx.Request) -> httpx.Response:
            time.sleep(request.extensions["timeout"]["read"])
            raise httpx.ReadTimeout("timed out")

        faults = [hang, proxy(404)]
        with failing(2, lambda request: faults.pop()(request)), self.assertRaises(CircletError) as raised:
            self.keys.increment("n", deadline=1)
        self.assertRegex(str(raised.exception), "status 404.*may have been applied")

    def test_a_wrong_url_or_certificate_does_not_use_up_the_deadline(self) -> None:
        for fault, attempts in ((distrust, 6), (proxy(404), 6), (proxy(413), 1), (proxy(308), 1)):
            with failing(20, fault) as seen, self.assertRaises(CircletError) as raised:
                self.keys.increment("n")
            self.assertEqual(len(seen), attempts)
            self.assertFalse(raised.exception.outcome_unknown)

    def test_close_ends_a_running_watch_and_not_a_later_one(self) -> None:
        self.keys.set("k", 1)
        earlier = self.keys.watch("k")
        next(earlier)
        self.client.close()
        later = self.keys.watch("k")
        self.assertEqual(next(later).value, 1)
        self.keys.set("k", 2)
        self.assertEqual((list(earlier), next(later).value), ([], 2))
        later.close()

    def test_a_lock_waits_for_its_turn_after_close(self) -> None:
        self.client.close()
        with Circlet().atomic(self.name).lock("k"), requests() as seen:
            self.assertRaises(LockHeldError, self.keys.lock("k", wait=1).__enter__)
        self.assertIn("1", [request.url.params.get("wait") for request in seen])

    def test_close_ends_a_wait_for_a_lock_and_releases_what_it_wins(self) -> None:
        other = Circlet().atomic(self.name)
        with ThreadPoolExecutor() as pool:
            with other.lock("k"):
                waiting = pool.submit(self.keys.lock("k", ttl=600).__enter__)
                for _ in other.watch(prefix=".circlet-lock-queue:"):
                    break
                self.client.close()
            self.assertRaisesRegex(CircletError, "was closed", waiting.result)
        with other.lock("k", wait=10) as lock:
            self.assertTrue(lock.held)

    def test_cancellation_and_close_end_the_calls_that_wait_in_the_client(self) -> None:
        async def main() -> None:
            client = AsyncCirclet()
            keys = client.atomic(self.name)
            with self.keys.lock("k", ttl=600):
                calls = [asyncio.ensure_future(keys.lock("k").__aenter__()) for _ in range(20)]
                while len(await keys.get(".circlet-lock-queue:k", {})) < 20:
                    await asyncio.sleep(0.02)
                calls[-1].cancel()
                with self.assertRaises(asyncio.CancelledError):
                    await calls.pop()
                await client.aclose()
            for call in calls:
                with self.assertRaisesRegex(CircletError, "was closed"):
                    await call
            await client.aclose()

        asyncio.run(main())

    def test_the_deadline_of_a_call_leaves_time_for_a_fallback(self) -> None:
        keys = Circlet(deadline=300).atomic(self.name)
        with failing(10**9, refuse):
            self.assertRaisesRegex(UnavailableError, "unreachable", keys.get, "k", deadline=0.2)

    def test_a_refusal_names_the_holder_but_keeps_its_value_out_of_logs(self) -> None:
        with self.keys.lock("k", value="secret") as lock, self.assertRaises(LockHeldError) as refusal:
            self.keys.lock("k", wait=0).__enter__()
        self.assertIn(f"fencing token {lock.token}.", str(refusal.exception))
        self.assertNotIn("secret", str(refusal.exception))

    def test_a_subclass_of_the_error_takes_arguments_of_its_own(self) -> None:
        class BadOrder(CircletError):
            def __init__(self, order: dict[str, int], code: str = "bad_order") -> None:
                super().__init__(code, f"Order {order['id']} is invalid.")

        self.assertEqual(str(BadOrder({"id": 1})), "bad_order: Order 1 is invalid.")
        self.assertIs(type(BadOrder({"id": 1}, code="conflict")), BadOrder)

    def job(self, work: Callable[[], object]) -> list[str]:
        """Runs `work` in a fork that is then killed. Returns its last write's writer and number."""
        reader, writer = os.pipe()
        pid = os.fork()
        if pid == 0:
            try:
                with requests() as seen:
                    work()
                headers = seen[-1].headers
                os.write(writer, f"{headers['idempotency-key']} {headers['circlet-sequence']}".encode())
            finally:
                os.kill(os.getpid(), signal.SIGKILL)
        os.waitpid(pid, 0)
        os.close(writer)
        with open(reader) as pipe:
            return pipe.read().split()

    def test_forks_that_follow_each_other_are_one_writer_whose_numbers_go_on(self) -> None:
        def work() -> None:
            for _ in range(2):
                self.keys.increment("other")
            self.ordinary.update("n", lambda count: count + 1, 0)

        names, numbers = zip(*(self.job(work) for _ in range(5)), strict=True)
        self.assertEqual(len(set(names)), 1)
        self.assertEqual([int(number) - int(numbers[0]) for number in numbers], [0, 1, 2, 3, 4])
        self.assertEqual((self.keys.get("other"), self.ordinary.get("n")), (10, 5))

    def test_forks_of_several_threads_and_their_own_forks_count_once_each(self) -> None:
        def work() -> None:
            self.job(lambda: self.keys.increment("n"))
            self.keys.increment("n")

        with ThreadPoolExecutor(4) as pool:
            jobs: list[Any] = list(pool.map(self.job, [work] * 16))
        self.assertLessEqual(len({name for name, _ in jobs}), 4)
        self.assertEqual(self.keys.get("n"), 32)
