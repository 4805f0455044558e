"""What only Python's `transact` has: defaults, forks and cancelled tasks."""

import asyncio
import os
import unittest
import uuid
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from multiprocessing import get_context
from threading import Event
from types import MappingProxyType
from unittest.mock import patch

from circlet import AsyncAttempt, AsyncCirclet, Attempt, Circlet, CircletError, Codec

URL = os.environ["CIRCLET_URL"]


class Cart:
    def __init__(self, items: list[str]) -> None:
        self.items = items


class Transact(unittest.TestCase):
    def setUp(self) -> None:
        self.name = uuid.uuid4().hex
        self.client = self.enterContext(Circlet(URL))
        self.keys = self.client.atomic(self.name)
        # No turn ends by itself, so a call that waits for one that was never given up reaches its deadline.
        self.enterContext(patch("circlet._turns.TURN_SECONDS", 600))

    def test_no_run_or_call_gets_a_default_that_another_has_changed(self) -> None:
        carts = self.client.atomic(self.name, codec=Codec(lambda cart: cart.items, Cart))
        empty: dict[str, list[str]] = {"items": []}
        empty_cart = Cart([])

        def add(tx: Attempt) -> list[list[str]]:
            lists = [tx.get(self.keys, "a", empty)["items"], tx.get(carts, "b", empty_cart).items]
            for items in lists:
                items.append("tea")
            return lists

        for _ in range(2):
            self.assertEqual(self.client.transact(add), [["tea"], ["tea"]])

    def test_a_default_that_is_a_marker_or_has_no_copy_keeps_its_identity(self) -> None:
        markers = [object(), Cart, Cart([]), MappingProxyType({"n": 0})]
        found = self.client.transact(lambda tx: [tx.get(self.keys, "k", each) for each in markers])
        self.assertEqual(list(map(id, found)), list(map(id, markers)))

    def test_a_turn_holds_up_other_threads_until_their_deadline_but_no_fork_and_no_reader(self) -> None:
        inside, resumed, runs = Event(), Event(), iter(range(100))

        def count(tx: Attempt) -> None:
            tx.set(self.keys, "n", tx.get(self.keys, "n", 0) + 1)

        def hang(tx: Attempt) -> None:
            count(tx)
            if next(runs) == 0:
                self.keys.increment("n")
            else:
                inside.set()
                resumed.wait()

        with ThreadPoolExecutor() as pool, ExitStack() as stack:
            stack.callback(resumed.set)
            pool.submit(self.client.transact, hang, deadline=120)
            inside.wait()
            with self.assertRaisesRegex(CircletError, "contention") as raised:
                self.client.transact(count, deadline=2)
            self.assertFalse(raised.exception.outcome_unknown)
            self.assertEqual(self.client.transact(lambda tx: tx.get(self.keys, "n")), 1)
            child = get_context("fork").Process(target=self.client.transact, args=(count,))
            child.start()
            child.join()
        self.client.transact(count)
        self.assertEqual(self.keys.get("n"), 4)

    def test_cancelled_tasks_give_up_their_turn_and_their_place(self) -> None:
        async def main() -> None:
            client = AsyncCirclet(URL)
            keys, runs = client.atomic(self.name), asyncio.Queue[None]()

            async def count(tx: AsyncAttempt) -> None:
                tx.set(keys, "n", await tx.get(keys, "n", 0) + 1)
                runs.put_nowait(None)

            async def hang(tx: AsyncAttempt) -> None:
                await count(tx)
                await (asyncio.Event().wait() if await keys.has("n") else keys.increment("n"))

            holder = asyncio.create_task(client.transact(hang))
            for _ in range(2):
                await runs.get()
            waiter = asyncio.create_task(client.transact(count))
            await runs.get()
            for task in (waiter, holder):
                task.cancel()
                await asyncio.wait([task])
            await client.transact(count)
            await client.aclose()

        asyncio.run(main())
        self.assertEqual(self.keys.get("n"), 2)
