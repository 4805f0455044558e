"""Typed buckets, which mypy checks too, and traces. It needs a cluster at CIRCLET_URL."""

import asyncio
import inspect
from dataclasses import asdict, dataclass, replace
from datetime import date
from typing import Any, assert_type

from opentelemetry import trace
from pydantic import BaseModel
from test_calls import WithBucket, requests

from circlet import (
    ABSENT,
    AsyncAtomic,
    AsyncCirclet,
    Atomic,
    Bucket,
    Circlet,
    Codec,
    Entry,
    InvalidValueError,
)


@dataclass
class User:
    name: str


class Order(BaseModel):
    day: date
    items: dict[int, int]


USERS = Codec(encode=asdict, decode=lambda fields: User(**fields))
ORDERS = Codec(encode=lambda order: order.model_dump(mode="json"), decode=Order.model_validate)
ADA = User("Ada")


class Types(WithBucket):
    def test_every_read_of_a_typed_bucket_returns_the_dataclass(self) -> None:
        users = assert_type(self.client.bucket(self.name, codec=USERS), Bucket[User])
        users.set("k", User("ada"))
        assert_type(users.update("k", lambda user: replace(user, name=user.name.title())), User)
        self.assertEqual(assert_type(users.get("k"), User | None), ADA)
        found = assert_type(users.get("missing", ADA), User)
        items = assert_type(list(users.items()), list[tuple[str, User]])
        self.assertEqual((found, items), (ADA, [("k", ADA)]))
        self.assertEqual(assert_type(users.get_many(["k"]), dict[str, User]), {"k": ADA})
        self.assertEqual(next(users.watch("k")).value, ADA)
        self.assertEqual(self.ordinary.get("k"), {"name": "Ada"})

    def test_a_condition_lets_a_patch_create_a_value_for_a_codec(self) -> None:
        users = self.client.atomic(self.name, codec=USERS)
        users.patch("k", [{"op": "set", "path": ["name"], "value": "Ada"}], if_match=ABSENT)
        self.assertEqual(users.get("k"), ADA)

    def test_a_pydantic_model_keeps_its_dates_and_integer_keys(self) -> None:
        order = Order(day=date(2026, 5, 1), items={42: 1})
        orders = assert_type(self.client.atomic(self.name, codec=ORDERS), Atomic[Order])
        assert_type(orders.put_if("k", None, order), Entry[Order] | None)

        async def read(orders: AsyncAtomic[Order]) -> Order | None:
            return await orders.get("k")

        self.assertEqual(asyncio.run(read(AsyncCirclet().atomic(self.name, codec=ORDERS))), order)

    def test_a_value_that_the_codec_refuses_is_an_error_that_does_not_show_it(self) -> None:
        orders = self.client.atomic(self.name, codec=ORDERS)
        with self.assertRaises(InvalidValueError):
            orders.set("k", ADA)  # type: ignore[arg-type]
        self.keys.set("k", {"day": "secret"})
        with self.assertRaises(InvalidValueError) as raised:
            orders.get("k")
        self.assertNotIn("secret", str(raised.exception))
        self.assertEqual(next(orders.watch("k")).type, "error")

    def test_a_bucket_without_a_codec_has_values_of_any_type_or_of_its_annotation(self) -> None:
        def union(lists: list[list[int]]) -> list[int]:
            return sorted({item for each in lists for item in each})

        merged = self.client.bucket(self.name, merge=union)
        plain: Bucket = merged
        counts: Atomic[int] = self.client.atomic(self.name)
        assert_type(merged.update("k", lambda old: old or [1]), Any)
        self.assertEqual([merged.get("k")[0], plain.get("k", None)[0], next(plain.watch()).value[0]], [1] * 3)
        assert_type(counts.get("k", 0), int)
        assert_type(asyncio.run(AsyncCirclet().atomic(self.name).get("k")), Any)

    def test_a_mock_takes_no_blocking_call_for_a_coroutine(self) -> None:
        self.assertFalse(inspect.iscoroutinefunction(inspect.unwrap(Atomic.set)))
        self.assertIn("ttl", inspect.signature(Atomic.set).parameters)


class Traces(WithBucket):
    TRACEPARENT = f"00-{'0' * 31}a-{'0' * 15}b-01"

    def test_requests_continue_the_current_span_also_from_the_threads_of_delete_many(self) -> None:
        span = trace.NonRecordingSpan(trace.SpanContext(10, 11, False, trace.TraceFlags(1)))
        with requests() as seen:
            self.keys.get("k")
            with trace.use_span(span):
                self.keys.delete_many(list(map(str, range(66))))  # Two batches.
                Circlet(traceparent=lambda: None).atomic(self.name).get("k")
        sent = [request.headers.get("traceparent") for request in seen]
        self.assertEqual(sent, [None, self.TRACEPARENT, self.TRACEPARENT, None])

    def test_a_function_gives_the_trace_and_cannot_fail_a_call(self) -> None:
        keys = Circlet(traceparent=[self.TRACEPARENT, "two\nlines"].pop).atomic(self.name)
        with requests() as seen, self.assertLogs("circlet", "WARNING"):
            self.assertEqual([keys.increment("n") for _ in range(3)], [1, 2, 3])
        self.assertEqual([each.headers.get("traceparent") for each in seen], [None, self.TRACEPARENT, None])
