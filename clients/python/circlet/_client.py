import json
import math
import re
from collections.abc import AsyncGenerator, Callable, Iterable, Sequence
from contextlib import AbstractAsyncContextManager, aclosing, nullcontext
from copy import deepcopy
from datetime import timedelta
from inspect import iscoroutine
from itertools import count
from time import monotonic
from typing import Any, Generic, Literal, Self, TypeVar, Unpack, cast, overload

import httpx

from ._errors import CircletError, batch_error
from ._http import BATCH_PATH, Http, Options, Request, backoff, escape, has_time
from ._lock import Lock, Mutex
from ._patch import Operation, Patched
from ._process import process
from ._values import Codec, Entry, Format, Merge, State, V, Values, state_of, ttl_of
from ._watch import Change, watch

D = TypeVar("D")
Seconds = float | timedelta
Ttl = Seconds | Literal["keep"] | None
REQUESTS_MAX = 64
READS_MAX = 16  # Of one `get_many`, so that the client's other calls go on.
BATCH_KEYS = 256
PAGE_KEYS = 1000
WRITERS_MAX = 8  # Each takes one of an atomic key's receipts.


def _whole(ttl: Ttl) -> Any:
    """Rounds a lifetime up, because 0 means for ever. The coordinator refuses an invalid one."""
    seconds = ttl.total_seconds() if isinstance(ttl, timedelta) else ttl
    return math.ceil(seconds) if isinstance(seconds, float) and 0 < seconds < math.inf else seconds


def _changed(change: Callable[[Any], V], entry: Entry[V] | None, default: V | None) -> V:
    value = change(entry.value if entry else deepcopy(default))
    if iscoroutine(value):
        value.close()
        raise CircletError("invalid_parameter", "The change function must not be async.")
    # `lambda cart: cart.append(item)` must not erase the cart.
    if value is None and not (entry and entry.value is None):
        raise CircletError("invalid_parameter", "The change function returned None. Return the new value.")
    return value


def _headers(ttl: Ttl = None, context: str | None = None) -> dict[str, str]:
    given = {"Circlet-TTL": _whole(ttl), "Circlet-Context": context}
    return {name: str(value) for name, value in given.items() if value is not None}


def _named(idempotency_key: str) -> nullcontext[dict[str, str]]:
    if not (isinstance(idempotency_key, str) and re.fullmatch("[!-~]{1,128}", idempotency_key)):
        raise CircletError(
            "invalid_parameter", "An idempotency key is a string of 1 to 128 visible ASCII characters."
        )
    # Even the first attempt may be a retry, of a call in another process.
    return nullcontext({"Idempotency-Key": idempotency_key, "Circlet-Retry": "true"})


class Untyped:
    """Only `Any` matches this type. It selects the overload of `get` whose result needs no check for None."""


class _Keys(Generic[V]):
    """The calls that ordinary and atomic keys share."""

    _kind: str

    def __init__(self, http: Http, name: str, values: Values) -> None:
        self._http, self._bucket, self._name, self._values = http, name, escape(name), values

    @overload
    async def get(
        self: "_Keys[Untyped]", key: str, default: Any = None, *, deadline: float | None = None
    ) -> Any: ...
    @overload
    async def get(self, key: str, *, deadline: float | None = None) -> V | None: ...
    @overload
    async def get(self, key: str, default: D, *, deadline: float | None = None) -> V | D: ...
    async def get(self, key: str, default: Any = None, *, deadline: float | None = None) -> Any:
        """Returns the value, or `default` if the key has none."""
        entry = await self.get_entry(key, deadline=deadline)
        return entry.value if entry else default

    async def get_entry(self, key: str, *, deadline: float | None = None) -> Entry[V] | None:
        """Returns the value with its version and the time that it has left."""
        return self._entry(await self._read(key, self._http.end(deadline)))

    async def get_many(self, keys: Iterable[str], *, deadline: float | None = None) -> dict[str, V]:
        """Returns the values of the keys that have one, or raises `BatchError`. It is not a snapshot."""
        if isinstance(keys, str):
            raise CircletError("invalid_parameter", "Pass a list of keys, not one string.")
        unique = list({self._path(key): key for key in keys}.values())
        states = await self._read_many(unique, self._http.end(deadline))
        values, errors = {}, {}
        for key in unique:
            state = states[key]
            if isinstance(state, CircletError):
                errors[key] = state
                continue
            try:
                entry = self._entry(state)
                if entry:
                    values[key] = entry.value
            except CircletError as error:
                errors[key] = error
        if errors:
            raise batch_error(errors, values)
        return values

    async def touch(self, key: str, ttl: Seconds, *, deadline: float | None = None) -> bool:
        """Sets the lifetime, or removes the expiry with 0. Returns whether the key has a value."""
        request = Request("POST", f"/v1/touch/{self._kind}/{self._name}/{escape(key)}", {}, _headers(ttl))
        return (await self._send(request, self._http.end(deadline))).status_code != 404

    def keys(
        self,
        prefix: str = "",
        *,
        start: str = "",
        end: str = "",
        reverse: bool = False,
        limit: int | None = None,
        deadline: float | None = None,
    ) -> AsyncGenerator[str, None]:
        """Yields the keys from `start` up to but not including `end`, in UTF-8 order."""
        return self._list("keys", limit, deadline, prefix=prefix, start=start, end=end, reverse=int(reverse))

    async def items(
        self,
        prefix: str = "",
        *,
        start: str = "",
        end: str = "",
        reverse: bool = False,
        limit: int | None = None,
        deadline: float | None = None,
    ) -> AsyncGenerator[tuple[str, V], None]:
        """Like `keys`, but yields each key with its value."""
        states = self._list(
            "objects", limit, deadline, prefix=prefix, start=start, end=end, reverse=int(reverse), values=1
        )
        async with aclosing(states):
            async for state in states:
                entry = await self._resolve(state["key"], state)
                if entry:
                    yield state["key"], entry.value

    def watch(
        self,
        key: str | None = None,
        *,
        prefix: str | None = None,
        on_status: Callable[[bool], object] = lambda _: None,
    ) -> AsyncGenerator[Change[V], None]:
        """Yields the present state of a key, a prefix or the bucket, and then its changes."""
        if key is not None:
            escape(key)
        request = Request(
            "GET", f"/v1/watch/{self._kind}/{self._name}", {"key": key, "prefix": prefix or None}
        )
        return watch(self._http, request, self._resolve, on_status)

    async def _list(
        self, field: str, limit: int | None, deadline: float | None, **given: object
    ) -> AsyncGenerator[Any, None]:
        if limit is not None and not (isinstance(limit, int) and limit >= 0):
            raise CircletError("invalid_parameter", "The limit must be a whole number, and not negative.")
        query = {name: value for name, value in given.items() if value}
        request = Request("GET", f"/v1/{self._kind}/{self._name}", query)
        left = math.inf if limit is None else limit
        while left > 0:
            query["limit"] = left if left < PAGE_KEYS else None
            page = await self._complete_page(request, self._http.end(deadline))
            for item in page[field]:
                yield item
            if page["cursor"] is None:
                return
            query["cursor"] = page["cursor"]
            left -= len(page[field])

    async def _complete_page(self, request: Request, end: float) -> Any:
        for failures in count():
            try:
                page = (await self._send(request, end)).json()
            except CircletError:
                if failures and monotonic() >= end:
                    break
                raise
            if page["complete"] and not page.get("degraded"):
                return page
            pause = backoff(failures)
            if not has_time(failures + 1, pause, end):
                break
            await self._http.io.sleep(pause)
        raise CircletError("incomplete_listing", "Too few replicas replied.", transient=True)

    def _entry(self, state: State) -> Entry[V] | None:
        if state.get("siblingsOmitted"):
            raise CircletError("incomplete_siblings", "The key has too many siblings. Update or set it.")
        return self._values.resolve(state)

    async def _resolve(self, key: str, state: State) -> Entry[V] | None:
        # A get has room for more siblings than a page or an event has.
        return await self.get_entry(key) if state.get("siblingsOmitted") else self._values.resolve(state)

    def _path(self, key: str) -> str:
        return f"/v1/{self._kind}/{self._name}/{escape(key)}"

    def _turn(self, key: str, end: float) -> AbstractAsyncContextManager[None]:
        """Keeps the client's own calls from making siblings or contending."""
        return self._http.io.gate(self._path(key), 1, end)

    def _put(self, key: str, value: V, headers: dict[str, str], old: Entry | None = None) -> Request:
        content_type, body = self._values.encode(value)
        kept = old._headers if old else {"Content-Type": content_type}
        return Request("PUT", self._path(key), {}, kept | headers, body)

    async def _send(self, request: Request, end: float) -> httpx.Response:
        async with self._http.io.gate("", REQUESTS_MAX, end):
            return await self._http.send(request, end, persists=True)

    async def _read(self, key: str, end: float) -> State:
        return state_of(await self._send(Request("GET", self._path(key)), end))

    async def _read_many(self, keys: list[str], end: float) -> dict[str, State | CircletError]:
        states: dict[str, State | CircletError] = {}
        waiting = iter(keys)

        async def read() -> None:
            for key in waiting:
                try:
                    states[key] = await self._read(key, end)
                except CircletError as error:
                    states[key] = error

        await self._http.io.parallel(read, min(len(keys), READS_MAX))
        return states

    async def _write(
        self, request: Request, end: float, idempotency_key: str | None = None
    ) -> httpx.Response:
        async with self._http.io.gate(request.path, WRITERS_MAX, end):
            with (
                process().writer(request.path)
                if idempotency_key is None
                else _named(idempotency_key) as identity
            ):
                request.headers |= identity
                response = await self._send(request, end)
        if "bucket_ttl" in response.headers.get("circlet-warning", ""):
            self._http.warn(f"A value in bucket {self._name} may lack the bucket's TTL.")
        return response


class AsyncBucket(_Keys[V]):
    """Ordinary keys, which keep concurrent writes as siblings."""

    _kind = "kv"

    async def set(
        self,
        key: str,
        value: V,
        *,
        ttl: Ttl = None,
        idempotency_key: str | None = None,
        deadline: float | None = None,
    ) -> None:
        """Creates the value, or replaces all present ones."""
        end, request = self._http.end(deadline), self._put(key, value, _headers(ttl))
        request.query["replace"] = 1
        async with self._turn(key, end):
            await self._write(request, end, idempotency_key)

    async def update(
        self,
        key: str,
        change: Callable[[V], V],
        default: V | None = None,
        *,
        ttl: Ttl = None,
        deadline: float | None = None,
    ) -> V:
        """Stores and returns `change(value)`. A concurrent write becomes a sibling, which a read merges."""
        end = self._http.end(deadline)
        async with self._turn(key, end):
            while True:
                state = await self._read_for_update(key, end)
                entry: Entry[V] | None = self._values.resolve(state)
                context = state.get("context")
                if not (entry and state["siblingsOmitted"]):
                    break
                # Storing the merge of these siblings makes room for the rest.
                await self._write(self._put(key, entry.value, _headers("keep", context), entry), end)
            value = _changed(change, entry, default)
            await self._write(self._put(key, value, _headers(ttl, context), entry), end)
            return value

    async def delete(self, key: str, *, deadline: float | None = None) -> bool:
        """Returns whether the key had a value. It reads first, so that a retry deletes no later write."""
        end, existed = self._http.end(deadline), False
        async with self._turn(key, end):
            while True:
                state = await self._read(key, end)
                if state["status"] == 404:
                    break
                await self._write(
                    Request("DELETE", self._path(key), {}, _headers(None, state["context"])), end
                )
                existed = True
                if not state["siblingsOmitted"]:
                    break
        return existed

    async def _read_many(self, keys: list[str], end: float) -> dict[str, State | CircletError]:
        states: dict[str, State | CircletError] = {}
        for start in range(0, len(keys), BATCH_KEYS):
            batch = keys[start : start + BATCH_KEYS]
            request = _operations(
                "POST", BATCH_PATH, [{"op": "get", "bucket": self._bucket, "key": key} for key in batch]
            )
            try:
                results = (await self._send(request, end)).json()["results"]
            except CircletError as error:
                states |= dict.fromkeys(keys[start:], error)
                break
            for key, state in zip(batch, results, strict=True):
                if state["status"] in (200, 300, 404) and not state.get("siblingsOmitted"):
                    states[key] = state
        # A single get is retried, and has room for more siblings.
        return states | await super()._read_many([key for key in keys if key not in states], end)

    async def _read_for_update(self, key: str, end: float) -> State:
        """With a merge, goes on without owners that are down: a value that they hold becomes a sibling."""
        if not self._values.merge:
            return await self._read(key, end)
        for quorum in (None, 1):
            request = Request("GET", self._path(key), {"r": quorum})
            request.is_final = lambda error: error.problem.get("ownersDown") is True
            try:
                return state_of(await self._send(request, end))
            except CircletError as error:
                if not request.is_final(error):
                    raise
                if not error.problem.get("got"):
                    break
        return {"status": 404}


class AsyncAtomic(_Keys[V]):
    """Atomic keys, which have one value and need a majority of their owners."""

    _kind = "atomic"

    async def set(
        self,
        key: str,
        value: V,
        *,
        ttl: Ttl = None,
        idempotency_key: str | None = None,
        deadline: float | None = None,
    ) -> None:
        """Creates or replaces the value."""
        await self._write(self._put(key, value, _headers(ttl)), self._http.end(deadline), idempotency_key)

    async def put_if(
        self,
        key: str,
        expected: Entry | Patched | str | None,
        value: V,
        *,
        ttl: Ttl = None,
        idempotency_key: str | None = None,
        deadline: float | None = None,
    ) -> Entry[V] | None:
        """Writes only if the key has this entry or `etag`, or with None no value. Returns the new entry."""
        old = expected if isinstance(expected, Entry) else None
        request = self._put(key, value, _headers(ttl) | _condition(expected), old)
        response = await self._write_if(request, idempotency_key, deadline)
        if response is None:
            return None
        kept = old._headers if old else {"Content-Type": request.headers["Content-Type"]}
        # The response to a put does not tell the expiry.
        left = (old.ttl if old else None) if ttl == "keep" else _whole(ttl)
        return Entry(value, response.headers["circlet-etag"], left or None, kept)

    async def compare_and_set(
        self,
        key: str,
        expected: Entry | None,
        value: V,
        *,
        ttl: Ttl = None,
        idempotency_key: str | None = None,
        deadline: float | None = None,
    ) -> bool:
        """Like `put_if`, but returns whether it wrote."""
        return (
            await self.put_if(
                key, expected, value, ttl=ttl, idempotency_key=idempotency_key, deadline=deadline
            )
            is not None
        )

    async def compare_and_delete(
        self,
        key: str,
        expected: Entry | str,
        *,
        idempotency_key: str | None = None,
        deadline: float | None = None,
    ) -> bool:
        """Deletes the key only if it still has this entry or `etag`."""
        request = Request("DELETE", self._path(key), {}, _condition(expected))
        return await self._write_if(request, idempotency_key, deadline) is not None

    async def update(
        self,
        key: str,
        change: Callable[[V], V],
        default: V | None = None,
        *,
        ttl: Ttl = None,
        deadline: float | None = None,
    ) -> V:
        """Stores and returns `change(value)`, which runs again whenever another client wrote first."""
        end = self._http.end(deadline)
        async with self._turn(key, end):
            losses = 0
            while True:
                entry = await self.get_entry(key, deadline=end - monotonic())
                value = _changed(change, entry, default)
                if await self.compare_and_set(key, entry, value, ttl=ttl, deadline=end - monotonic()):
                    return value
                await self._http.io.sleep(backoff(losses) / 10)
                losses += 1

    async def delete(
        self, key: str, *, idempotency_key: str | None = None, deadline: float | None = None
    ) -> bool:
        """Returns whether the key had a value, if the token may read it."""
        response = await self._write(
            Request("DELETE", self._path(key)), self._http.end(deadline), idempotency_key
        )
        return bool(response.headers.get("circlet-existed") == "true")

    async def increment(
        self,
        key: str,
        by: int = 1,
        *,
        min: int | None = None,
        max: int | None = None,
        ttl: Seconds | None = None,
        idempotency_key: str | None = None,
        deadline: float | None = None,
    ) -> int:
        """Adds to a counter and returns the sum. `ttl` applies if this creates the key."""
        bounds = {name: bound for name, bound in (("min", min), ("max", max)) if bound is not None}
        operation = cast(Operation, {"op": "increment", "by": by, **bounds})
        patched = await self.patch(
            key, [operation], ttl=ttl, idempotency_key=idempotency_key, deadline=deadline
        )
        return cast(int, patched.counter)

    async def patch(
        self,
        key: str,
        operations: Iterable[Operation],
        *,
        if_match: Entry | Patched | str | None = None,
        ttl: Seconds | None = None,
        idempotency_key: str | None = None,
        deadline: float | None = None,
    ) -> Patched:
        """Applies all operations to the stored JSON, or none. `ttl` applies if this creates the key."""
        request = _operations("PATCH", self._path(key), ({"path": [], **each} for each in operations))
        request.headers |= _headers(ttl) | ({} if if_match is None else _condition(if_match))
        response = await self._write(request, self._http.end(deadline), idempotency_key)
        return Patched(response.headers["circlet-etag"], ttl_of(response), response.json().get("counter"))

    def lock(
        self,
        key: str,
        *,
        ttl: Seconds = 15,
        wait: float | None = None,
        on_lost: Callable[[], object] | None = None,
    ) -> AbstractAsyncContextManager[Lock]:
        """Waits for the lock, and renews it until the block ends. Raises `lock_held` or `lock_lost`."""
        return Mutex(self._http, f"/v1/locks/{self._name}/{escape(key)}", _whole(ttl), wait, on_lost)

    async def _write_if(
        self, request: Request, idempotency_key: str | None, deadline: float | None
    ) -> httpx.Response | None:
        try:
            return await self._write(request, self._http.end(deadline), idempotency_key)
        except CircletError as error:
            if error.code != "precondition_failed" or error.outcome_unknown:
                raise
            return None


def _condition(expected: Entry | Patched | str | None) -> dict[str, str]:
    if expected is None:
        return {"If-None-Match": "*"}
    etag = expected.etag if isinstance(expected, Entry | Patched) else expected
    # A form's "*" or list of tags would pass for any version.
    if not (isinstance(etag, str) and re.fullmatch('"[!#-~]+"', etag)):
        raise CircletError("invalid_parameter", "Pass an entry, or its `etag` with the quotes, not a value.")
    return {"If-Match": etag}


def _operations(method: str, path: str, operations: Iterable[object]) -> Request:
    try:
        body = json.dumps({"operations": list(operations)}).encode()
    except (TypeError, ValueError) as cause:
        raise CircletError("invalid_value", "The operations must be a list of JSON objects.") from cause
    return Request(method, path, {}, {"Content-Type": "application/json"}, body)


class AsyncCirclet:
    """A client for asyncio. Tasks and event loops may share it."""

    def __init__(self, url: str | Sequence[str] | None = None, **options: Unpack[Options]) -> None:
        self._http = Http(url, **options)

    def bucket(
        self, name: str, *, merge: Merge | None = None, format: Format = "json", codec: Codec[V] | None = None
    ) -> AsyncBucket[V]:
        """Returns a bucket's ordinary keys. `merge` combines concurrent values, given oldest first."""
        return AsyncBucket(self._http, name, Values(format, codec, merge))

    def atomic(self, name: str, *, format: Format = "json", codec: Codec[V] | None = None) -> AsyncAtomic[V]:
        """Returns a bucket's atomic keys."""
        return AsyncAtomic(self._http, name, Values(format, codec))

    async def aclose(self) -> None:
        """Closes idle connections, and ends each running watch at its next event. Later calls work."""
        self._http.closings += 1
        await self._http.io.close()
        await self._http.for_threads().io.close()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.aclose()
