"""Forks, event loops and cancellation. clients/clients.long.test.ts gives it a cluster."""

import asyncio
import os
import signal
import socket
import threading
import unittest
import uuid
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress
from datetime import timedelta
from multiprocessing import get_context
from typing import Any
from unittest.mock import patch

from circlet import AsyncCirclet, Circlet, CircletError
from circlet._process import process

URL = os.environ["CIRCLET_URL"]


class Runtime(unittest.TestCase):
    def setUp(self) -> None:
        self.name = uuid.uuid4().hex
        self.client = self.enterContext(Circlet(URL))
        self.keys = self.client.atomic(self.name)
        self.async_keys = AsyncCirclet(URL).atomic(self.name)

    def in_forks(self, count: int, work: Callable[[], object]) -> None:
        def bounded() -> None:
            signal.alarm(30)
            work()

        children = [get_context("fork").Process(target=bounded) for _ in range(count)]
        for child in children:
            child.start()
        for child in children:
            child.join()
        self.assertEqual([child.exitcode for child in children], [0] * count)

    def test_forked_workers_share_no_writer_name_or_connection(self) -> None:
        def work() -> None:
            for number in range(1, 11):
                self.keys.increment("n")
                self.assertEqual(self.keys.increment(str(os.getpid()), os.getpid()), number * os.getpid())

        self.keys.increment("n")
        self.in_forks(4, work)
        self.assertEqual(self.keys.increment("n"), 42)

    def test_a_child_waits_for_no_mutex_that_a_thread_of_its_parent_held(self) -> None:
        inside, forked = threading.Event(), threading.Event()

        def change(count: int) -> int:
            with process().mutex:
                inside.set()
                forked.wait()
            return count + 1

        with ThreadPoolExecutor() as pool, ExitStack() as stack:
            stack.callback(forked.set)
            pool.submit(self.keys.update, "n", change, 0)
            inside.wait()
            self.in_forks(1, lambda: self.keys.update("n", lambda count: count + 1, 0))
        self.assertEqual(self.keys.get("n"), 2)

    def test_a_child_neither_holds_nor_releases_the_lock_of_its_parent(self) -> None:
        with ExitStack() as stack:
            lock = stack.enter_context(self.keys.lock("k"))
            self.in_forks(1, lambda: self.assertFalse(lock.held))
            self.in_forks(1, stack.close)
            self.assertTrue(lock.held)

    def test_an_exception_passes_through_a_lock_and_releases_it(self) -> None:
        for _ in range(2):
            with self.assertRaises(KeyError), self.keys.lock("k", wait=0):
                raise KeyError

    def test_a_dropped_counter_reuses_no_number(self) -> None:
        with patch("circlet._process.COUNTERS_MAX", 1):
            self.in_forks(1, lambda: [self.keys.increment(key) for key in "ababa"])
        self.assertEqual(self.keys.get("a"), 3)

    def test_a_client_outlives_its_event_loop(self) -> None:
        self.assertEqual([asyncio.run(self.async_keys.increment("n")) for _ in range(3)], [1, 2, 3])

    def test_cancelled_calls_leave_no_response_behind_and_use_up_no_connections(self) -> None:
        async def main() -> None:
            await self.async_keys.set("mine", "mine")
            for steps in range(100):
                task = asyncio.create_task(self.async_keys.increment("other"))
                for _ in range(steps % 25):
                    await asyncio.sleep(0)
                while task.cancel():
                    await asyncio.sleep(0)
                self.assertEqual(await self.async_keys.get("mine"), "mine")
            self.assertGreater(await self.async_keys.increment("other"), 1)

        asyncio.run(main())

    def test_a_task_that_is_cancelled_again_during_the_release_frees_its_lock(self) -> None:
        async def hold(inside: asyncio.Event) -> None:
            async with self.async_keys.lock("k", ttl=600):
                inside.set()
                await asyncio.Future()

        async def main() -> None:
            inside = asyncio.Event()
            task = asyncio.create_task(hold(inside))
            await inside.wait()
            while task.cancel():
                await asyncio.sleep(0)

        asyncio.run(main())
        with self.keys.lock("k", wait=10) as lock:
            self.assertTrue(lock.held)

    def test_tasks_that_are_cancelled_as_their_turns_come_do_not_keep_the_lock(self) -> None:
        async def hurry(seconds: float) -> None:
            with suppress(TimeoutError):
                async with asyncio.timeout(seconds), self.async_keys.lock("k", ttl=600):
                    pass

        async def main() -> None:
            for step in range(1, 30):
                await asyncio.gather(*(hurry(step / 1000) for _ in range(4)))

        asyncio.run(main())
        with self.keys.lock("k", wait=30) as lock:
            self.assertTrue(lock.held)

    def test_a_lock_outlasts_its_lease_while_the_event_loop_is_blocked(self) -> None:
        async def main() -> None:
            async with self.async_keys.lock("k", ttl=3) as lock:
                with self.assertRaisesRegex(CircletError, "lock_held"), self.keys.lock("k", wait=4):
                    pass
                self.assertTrue(lock.held)

        asyncio.run(main())

    def test_formats_keep_their_values_and_refuse_others(self) -> None:
        raw, text = (
            self.client.atomic(self.name, format="bytes"),
            self.client.atomic(self.name, format="text"),
        )
        text.set("k", "Grüße")
        self.assertEqual((raw.get("k"), text.get("k")), ("Grüße".encode(), "Grüße"))
        for keys, value in ((raw, 3), (text, b""), (self.keys, float("nan")), (self.keys, {1})):
            self.assertRaisesRegex(CircletError, "invalid_value", keys.set, "k", value)

    def test_an_update_that_returns_no_value_keeps_the_old_one(self) -> None:
        for keys in (self.keys, self.client.bucket(self.name)):
            keys.set("k", [1])
            self.assertRaisesRegex(CircletError, "returned None", keys.update, "k", lambda old: old.append(2))
            self.assertRaisesRegex(CircletError, "async", keys.update, "k", asyncio.sleep)
            self.assertEqual(keys.get("k"), [1])

    def test_a_shared_default_carries_nothing_from_one_key_to_the_next(self) -> None:
        empty: list[int] = []
        for keys in (self.keys, self.client.bucket(self.name)):
            for key in "ab":
                self.assertEqual(keys.update(key, lambda old: old.append(1) or old, empty), [1])

    def test_a_lifetime_can_be_a_float_or_a_timedelta(self) -> None:
        for ttl in (3599.5, timedelta(hours=1)):
            self.keys.set("k", 1, ttl=ttl)
            entry: Any = self.keys.get_entry("k")
            self.assertAlmostEqual(entry.ttl, 3600, delta=100)
        self.assertRaisesRegex(CircletError, "Circlet-TTL", self.keys.set, "k", 1, ttl=-0.5)
        for ttl in (0.0, timedelta(0)):
            self.keys.set("k", 1, ttl=600)
            self.keys.touch("k", ttl)
            entry = self.keys.get_entry("k")
            self.assertIsNone(entry.ttl)

    def test_threads_and_tasks_share_and_reuse_one_lock_object(self) -> None:
        mutex, async_mutex = self.keys.lock("k"), self.async_keys.lock("k")

        def count() -> None:
            with mutex:
                self.keys.set("n", self.keys.get("n", 0) + 1)

        async def async_count() -> None:
            async with async_mutex:
                await self.async_keys.set("n", await self.async_keys.get("n", 0) + 1)

        async def main() -> None:
            await asyncio.gather(async_count(), async_count(), *(asyncio.to_thread(count) for _ in range(2)))

        asyncio.run(main())
        self.assertEqual(self.keys.get("n"), 4)

    def test_a_wait_for_a_lock_warns_of_an_unreachable_coordinator(self) -> None:
        with (
            socket.socket() as deaf,
            patch("circlet._http.ATTEMPTS", 1),
            self.assertLogs("circlet", "WARNING"),
        ):
            deaf.bind(("127.0.0.1", 0))
            keys = Circlet(f"http://127.0.0.1:{deaf.getsockname()[1]}").atomic("b")
            self.assertRaisesRegex(CircletError, "unreachable", keys.lock("k", wait=2).__enter__)

    def test_keys_reach_no_log(self) -> None:
        with self.assertLogs(level="DEBUG") as logs:
            self.keys.set("secret", "secret")
        self.assertNotIn("secret", str(logs.output))


if __name__ == "__main__":
    # Also runs the other test files of this folder.
    unittest.main(module=None, argv=["unittest", "discover", os.path.dirname(__file__)])
