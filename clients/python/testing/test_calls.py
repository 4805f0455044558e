"""The calls that the scenarios of all clients leave out. It needs a cluster at CIRCLET_URL."""

import asyncio
import dataclasses
import json
import pickle
import unittest
import uuid
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any, cast
from unittest.mock import patch

import httpx

import circlet
from circlet import AsyncCirclet, BatchError, Circlet, CircletError, OutOfRangeError, PreconditionFailedError


@contextmanager
def requests() -> Iterator[list[httpx.Request]]:
    """Records what the blocking client sends."""
    seen: list[httpx.Request] = []
    send = httpx.HTTPTransport.handle_request

    def record(transport: httpx.HTTPTransport, request: httpx.Request) -> httpx.Response:
        seen.append(request)
        return send(transport, request)

    with patch.object(httpx.HTTPTransport, "handle_request", record):
        yield seen


class WithBucket(unittest.TestCase):
    def setUp(self) -> None:
        self.name = f"{uuid.uuid4().hex} ü"
        self.client = self.enterContext(Circlet())
        self.keys = self.client.atomic(self.name)
        self.ordinary = self.client.bucket(self.name)


class Calls(WithBucket):
    def test_the_last_token_stays_while_its_file_is_empty(self) -> None:
        file = Path(self.enterContext(TemporaryDirectory()), "secret")
        self.enterContext(patch.dict("os.environ", CIRCLET_TOKEN_FILE=str(file)))
        with Circlet(deadline=0.2) as hasty, self.assertRaises(CircletError) as failure:
            hasty.atomic(self.name).get("k")
        self.assertEqual(failure.exception.code, "token_failed")
        self.assertNotIn("secret", str(failure.exception.__cause__))
        with requests() as seen:
            for content in ["old", "", "new\n"]:
                file.write_text(content)
                self.keys.get("k")
        self.assertEqual([each.headers["authorization"][7:] for each in seen], ["old", "old", "new"])

    def test_a_request_is_retried_if_the_token_file_was_still_empty(self) -> None:
        file = Path(self.enterContext(TemporaryDirectory()), "token")
        file.touch()
        self.enterContext(patch.dict("os.environ", CIRCLET_TOKEN_FILE=str(file)))
        send = httpx.HTTPTransport.handle_request

        def guard(transport: httpx.HTTPTransport, request: httpx.Request) -> httpx.Response:
            if "authorization" in request.headers:
                return send(transport, request)
            file.write_text("token")
            problem = {"type": "urn:circlet:problem:unauthorized", "code": "unauthorized", "status": 401}
            return httpx.Response(401, stream=httpx.ByteStream(json.dumps(problem).encode()))

        with patch.object(httpx.HTTPTransport, "handle_request", guard):
            self.assertIsNone(self.keys.get("k"))

    def test_put_if_returns_an_entry_that_the_next_write_can_expect(self) -> None:
        first = self.keys.put_if("k", None, 1, ttl=600)
        assert first
        self.assertAlmostEqual(first.ttl or 0, 600, delta=60)
        second = self.keys.put_if("k", first, 2)
        assert second
        stored = self.keys.get_entry("k")
        assert stored
        self.assertAlmostEqual(stored.ttl or 0, 600, delta=60)
        self.assertEqual(second, dataclasses.replace(stored, ttl=first.ttl))
        for stale in (None, first, first.etag):
            self.assertIsNone(self.keys.put_if("k", stale, 3))
        self.assertTrue(self.keys.put_if("k", second.etag, 4))
        self.assertEqual(self.keys.get("k"), 4)

    def test_the_fields_of_a_value_that_expires_are_json(self) -> None:
        patched = self.keys.patch("k", [{"op": "increment", "by": 1}], ttl=600)
        entry = self.keys.get_entry("k")
        assert entry
        self.assertEqual(patched.expires_at, entry.expires_at)
        for result in (patched, entry, next(iter(self.keys.watch("k")))):
            self.assertIsInstance(json.loads(json.dumps(dataclasses.asdict(result))), dict)
        self.assertEqual(dataclasses.asdict(entry)["revision"], entry.revision)

    def test_a_string_that_is_not_one_etag_is_no_condition(self) -> None:
        entry = self.keys.put_if("k", None, "old")
        assert entry
        for text in ("", "*", "old", f'"a", {entry.etag}', '"a"\n'):
            self.assertRaisesRegex(CircletError, "invalid_parameter", self.keys.put_if, "k", text, "new")

    def test_a_write_that_is_repeated_with_its_idempotency_key_gets_the_first_result(self) -> None:
        def writes() -> list[object]:
            entry = self.keys.put_if("k", None, 1, idempotency_key="create")
            assert entry
            self.keys.set("set", 1, idempotency_key="set")
            self.ordinary.set("set", 1, idempotency_key="set")
            return [
                entry,
                self.keys.compare_and_delete("k", entry, idempotency_key="remove"),
                self.keys.compare_and_set("k", None, 5, idempotency_key="swap"),
                self.keys.increment("k", idempotency_key="add"),
                self.keys.patch("k", [{"op": "increment", "by": 2}], idempotency_key="patch"),
                self.keys.delete("k", idempotency_key="delete"),
            ]

        first = writes()
        self.keys.set("k", "later")
        self.keys.set("set", "later")
        self.ordinary.set("set", "later")
        self.assertEqual(writes(), first)
        self.assertEqual([self.keys.get("k"), self.keys.get("set"), self.ordinary.get("set")], ["later"] * 3)

    def test_a_refusal_holds_for_every_call_with_that_idempotency_key(self) -> None:
        for _ in range(2):
            self.assertRaises(OutOfRangeError, self.keys.increment, "k", -1, min=0, idempotency_key="order")
            self.keys.set("k", 10)

    def test_an_idempotency_key_that_is_invalid_or_names_another_write_is_refused(self) -> None:
        self.keys.increment("k", idempotency_key="a")
        self.assertRaisesRegex(
            CircletError, "idempotency_mismatch", self.keys.increment, "k", 2, idempotency_key="a"
        )
        for text in ("", "a\n", "€"):
            self.assertRaisesRegex(
                CircletError, "invalid_parameter", self.keys.increment, "k", idempotency_key=text
            )

    def test_a_patch_applies_all_operations_or_none(self) -> None:
        patched = self.keys.patch(
            "k",
            [{"op": "increment", "path": ["likes"]}, {"op": "add", "path": ["tags"], "values": ["a"]}],
            ttl=600,
        )
        self.assertEqual(patched.counter, 1)
        self.assertAlmostEqual(patched.ttl or 0, 600, delta=60)
        with self.assertRaises(OutOfRangeError):
            self.keys.patch(
                "k", [{"op": "unset", "path": ["tags"]}, {"op": "increment", "path": ["likes"], "max": 1}]
            )
        title: circlet.Operation = {"op": "set", "path": ["title"], "value": "Hi"}
        self.assertIsNone(self.keys.patch("k", [title], if_match=patched.etag).counter)
        self.assertRaises(PreconditionFailedError, self.keys.patch, "k", [title], if_match=patched.etag)
        self.assertEqual(self.keys.get("k"), {"likes": 1, "tags": ["a"], "title": "Hi"})

    def test_a_limit_ends_a_listing_and_shrinks_its_last_page(self) -> None:
        for key in "abc":
            self.keys.set(key, key)
        with requests() as seen:
            self.assertEqual(list(self.keys.keys(limit=2, reverse=True)), ["c", "b"])
            self.assertEqual(list(self.keys.items(limit=1)), [("a", "a")])
            self.assertEqual(list(self.keys.keys(limit=0)), [])
        self.assertEqual([request.url.params["limit"] for request in seen], ["2", "1"])
        self.assertEqual(list(self.keys.keys(limit=20_000)), ["a", "b", "c"])
        self.assertRaisesRegex(CircletError, "invalid_parameter", list, self.keys.keys(limit=-1))

    def test_get_many_returns_the_present_keys_in_order_and_batches_them(self) -> None:
        async_client, wanted = AsyncCirclet(), ["b", "missing", "a/ü", "b"]
        for keys, async_keys in ((self.keys, async_client.atomic), (self.ordinary, async_client.bucket)):
            keys.set("a/ü", None)
            keys.set("b", 2)
            self.assertEqual(list(keys.get_many(wanted).items()), [("b", 2), ("a/ü", None)])
            self.assertEqual(asyncio.run(async_keys(self.name).get_many(wanted)), {"b": 2, "a/ü": None})
            self.assertEqual(keys.get_many([]), {})
            self.assertRaisesRegex(CircletError, "invalid_parameter", keys.get_many, "ab")
            with requests() as seen:
                self.assertEqual(keys.get_many([*map(str, range(300)), "b"]), {"b": 2})
            self.assertEqual(len(seen), 2)

    def test_get_many_names_the_keys_that_failed_and_keeps_the_others(self) -> None:
        for handle in (self.client.atomic, self.client.bucket):
            handle(self.name).set("good", 1)
            handle(self.name, format="text").set("secret", "no JSON")
            with self.assertRaises(BatchError) as raised:
                handle(self.name).get_many(["secret", "good", "a\0"])
            error = pickle.loads(pickle.dumps(raised.exception))
            codes = {key: each.code for key, each in error.errors.items()}
            self.assertEqual(codes, {"secret": "invalid_value", "a\0": "invalid_key"})
            self.assertEqual(error.values, {"good": 1})
            self.assertNotIn("secret", str(error))

    def test_mistakes_that_would_write_the_wrong_thing_send_nothing(self) -> None:
        ended = self.client.transact(lambda tx: tx)
        mistakes: list[Any] = [
            (partial(self.keys.delete_all, prefix=cast(Any, None)),),
            (self.keys.delete_many, "ab"),
            (self.keys.compare_and_set, "k", 5, 6),
            (self.client.transaction().set, self.ordinary, "k", 1),
            (self.client.transaction().set, Circlet().atomic(self.name), "k", 1),
            (self.client.transact, asyncio.sleep),
            (self.client.transact, lambda tx: (tx.delete(self.keys, key) for key in "ab")),
            (self.client.request, "GET", "v1/usage"),
            (ended.set, self.keys, "k", 1),
        ]
        with requests() as seen:
            for call, *given in mistakes:
                self.assertRaisesRegex(CircletError, "invalid_parameter", call, *given)
        self.assertEqual(seen, [])

    def test_an_error_has_the_class_of_its_code_also_after_pickling(self) -> None:
        classes: dict[Any, CircletError] = {
            circlet.ConflictError: CircletError("conflict", "Detail."),
            circlet.InvalidValueError: CircletError("invalid_value", "Detail."),
            circlet.LockHeldError: CircletError("lock_held", "Detail."),
            circlet.LockLostError: CircletError("lock_lost", "Detail."),
            circlet.UnavailableError: CircletError("timeout", "Detail.", transient=True, unknown=True),
            CircletError: CircletError("a_future_code", "Detail."),
        }
        for expected, error in classes.items():
            copy = pickle.loads(pickle.dumps(error))
            self.assertIs(type(copy), expected)
            self.assertEqual((str(copy), vars(copy)), (str(error), vars(error)))
