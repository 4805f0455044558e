"""The calls for many keys. It needs a cluster at CIRCLET_URL."""

import asyncio
import json
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from threading import Event, Lock
from typing import Any
from unittest.mock import patch

import httpx
from test_calls import WithBucket, requests

from circlet import AsyncCirclet, BatchError, Circlet, UnavailableError
from circlet._http import Http, Request

Send = Callable[[], httpx.Response]


class Many(WithBucket):
    def intercept(self, handle: Callable[[httpx.Request, Send], httpx.Response]) -> None:
        send = httpx.HTTPTransport.handle_request

        def intercepted(transport: httpx.HTTPTransport, request: httpx.Request) -> httpx.Response:
            return handle(request, lambda: send(transport, request))

        self.enterContext(patch.object(httpx.HTTPTransport, "handle_request", intercepted))

    def let_each_request_take(self, seconds: float) -> None:
        """Replaces the clock of the deadlines. Requests take turns, so that it stands still during each."""
        times, send, turn = [time.monotonic()], Http.send, Lock()

        async def slowly(http: Http, request: Request, end: float, persists: bool) -> httpx.Response:
            with turn:
                response = await send(http, request, end, persists)
                times.append(seconds)
            return response

        self.enterContext(patch("circlet._http.monotonic", lambda: sum(times)))
        self.enterContext(patch.object(Http, "send", slowly))

    def test_each_part_has_the_whole_deadline(self) -> None:
        values = {str(number): number for number in range(7 * 256)}
        self.let_each_request_take(45)
        for keys in (self.keys, self.ordinary):
            keys.set_many(values, deadline=300)
            self.assertEqual(keys.get_many(values, deadline=300), values)
            keys.delete_many(values, deadline=300)
            self.assertEqual(list(keys.keys()), [])

    def test_an_outage_ends_the_call_after_one_deadline(self) -> None:
        now = [time.monotonic()]

        def refuse(_request: httpx.Request, _send: Send) -> httpx.Response:
            now.append(300)
            raise httpx.ConnectError("refused")

        self.enterContext(patch("circlet._http.monotonic", lambda: sum(now)))
        self.intercept(refuse)
        with requests() as seen, self.assertRaises(BatchError) as failure:
            self.keys.set_many(dict.fromkeys(map(str, range(2000)), 1), deadline=300)
        self.assertLessEqual(len(seen), 4)
        self.assertIsInstance(failure.exception, UnavailableError)
        self.assertFalse(failure.exception.outcome_unknown)
        self.assertEqual(len(failure.exception.errors), 2000)

    def test_a_key_keeps_the_doubt_of_its_batch_if_no_time_is_left_for_a_retry(self) -> None:
        now = [time.monotonic()]

        def lose_response(_request: httpx.Request, send: Send) -> httpx.Response:
            send().close()
            now.append(300)
            raise httpx.ReadError("lost")

        self.enterContext(patch("circlet._http.monotonic", lambda: sum(now)))
        self.intercept(lose_response)
        with self.assertRaises(BatchError) as failure:
            self.ordinary.set_many({"a": 1, "b": 2})
        errors = {key: (each.code, each.outcome_unknown) for key, each in failure.exception.errors.items()}
        self.assertEqual(errors, dict.fromkeys("ab", ("no_response", True)))

    def test_a_key_fails_as_in_a_single_call_and_the_others_are_stored(self) -> None:
        for bad, code in [
            ("a\0", "invalid_key"),
            ("\ud83d\ude00", "invalid_key"),
            ("big", "value_too_large"),
        ]:
            for keys in (self.keys, self.ordinary):
                with self.assertRaises(BatchError) as failure:
                    keys.set_many({"good": code, bad: "x" * 2_000_000 if bad == "big" else 1})
                errors = failure.exception.errors
                self.assertEqual({key: error.code for key, error in errors.items()}, {bad: code})
                self.assertEqual(list(keys.items()), [("good", code)])
                self.assertEqual(
                    str(failure.exception),
                    "batch_failed: Some keys may have been changed. "
                    f"1 of the keys could not be set. The first: {errors[bad]}",
                )

    def test_keys_are_written_also_through_a_proxy_that_refuses_batches(self) -> None:
        refusal = httpx.ByteStream(b"")
        self.intercept(
            lambda request, send: httpx.Response(405, stream=refusal) if request.method == "POST" else send()
        )
        for keys in (self.keys, self.ordinary):
            keys.set_many({"a": 1, "b": 2, "c": 3})
            keys.delete_many(["a", "b", "missing"])
            self.assertEqual(list(keys.items()), [("c", 3)])

    def test_a_batch_stays_below_a_mebibyte(self) -> None:
        values = dict.fromkeys(map(str, range(12)), "x" * 100_000)
        with requests() as seen:
            self.ordinary.set_many(values)
        self.assertEqual(sorted(len(json.loads(each.content)["operations"]) for each in seen), [2, 5, 5])
        self.assertEqual(self.ordinary.get_many(values), values)

    def test_a_key_waits_for_the_update_that_has_its_turn_and_the_others_do_not(self) -> None:
        batch_is_done = Event()

        def note_batch(request: httpx.Request, send: Send) -> httpx.Response:
            response = send()
            if request.method == "POST":
                batch_is_done.set()
            return response

        self.intercept(note_batch)
        with ThreadPoolExecutor() as pool:
            calls = []

            def change(_: Any) -> str:
                calls.append(pool.submit(self.ordinary.set_many, dict.fromkeys("abk", "set")))
                self.assertTrue(batch_is_done.wait(60))
                return "updated"

            self.ordinary.update("k", change)
            calls[0].result()
        self.assertEqual(self.ordinary.get_many(list("abk")), dict.fromkeys("abk", "set"))

    def test_concurrent_calls_of_one_event_loop_leave_no_siblings(self) -> None:
        async def race() -> None:
            async with AsyncCirclet() as client:
                keys = client.bucket(self.name)
                await asyncio.gather(*(keys.set_many(dict.fromkeys("abc", value)) for value in range(4)))

        asyncio.run(race())
        with Circlet() as other:
            self.assertEqual(len(other.bucket(self.name).get_many(list("abc"))), 3)
