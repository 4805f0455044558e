from collections.abc import AsyncGenerator, Callable, Iterable, Mapping, Sequence
from contextlib import AbstractAsyncContextManager
from dataclasses import replace
from time import monotonic
from typing import Any, cast

import httpx

from ._conditions import ABSENT, EXISTS, Condition, Presence
from ._errors import CircletError, Holder
from ._holder import holder_of, watch_holder
from ._http import Request, backoff
from ._keys import (
    UNCHANGED,
    Keep,
    Seconds,
    Ttl,
    Unchanged,
    _Keys,
    changed,
    headers_of,
    whole,
)
from ._lease import Lock, lock_path
from ._lock import Mutex
from ._patch import Operation, Patched, explain_missing_value, increment_of, refuse_idle_ttl
from ._send import operations_request
from ._values import META, Entry, labels_of, revision_of, ttl_of


class AsyncAtomic[V = Any](_Keys[V]):
    """Atomic keys, which have one value and need a majority of their owners."""

    _kind = "atomic"

    async def put(
        self,
        key: str,
        value: V,
        *,
        ttl: Ttl = None,
        content_type: str | None = None,
        meta: Mapping[str, str] | None = None,
        idempotency_key: str | None = None,
        deadline: float | None = None,
    ) -> Entry[V]:
        """Creates or replaces the value, and returns the new entry."""
        request = self._put(key, value, headers_of(ttl) | labels_of(content_type, meta))
        response = await self._write(request, self._http.end(deadline), idempotency_key)
        return _written(value, request, response, ttl, None)

    async def put_if(
        self,
        key: str,
        expected: Condition | None,
        value: V,
        *,
        ttl: Ttl = None,
        content_type: str | None = None,
        meta: Mapping[str, str] | None = None,
        idempotency_key: str | None = None,
        deadline: float | None = None,
    ) -> Entry[V] | None:
        """Writes only if the key is as expected, where None means no value. Returns the new entry.

        If it expects a version, the value keeps its expiry unless `ttl` is given.
        """
        if ttl is None and not isinstance(expected, Presence | None):
            ttl = "keep"
        old = expected if isinstance(expected, Entry) else None
        if old and meta is not None:
            old = replace(old, _headers={"Content-Type": old.content_type})
        request = self._put(key, value, headers_of(ttl) | labels_of(content_type, meta), old)
        response = await self._write_if(expected, request, idempotency_key, deadline)
        return None if response is None else _written(value, request, response, ttl, old)

    async def compare_and_set(
        self,
        key: str,
        expected: Condition | None,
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
        expected: Condition,
        *,
        idempotency_key: str | None = None,
        deadline: float | None = None,
    ) -> bool:
        """Deletes the key only if it is as expected."""
        request = self._request("DELETE", key)
        return await self._write_if(expected, request, idempotency_key, deadline) is not None

    async def update(
        self,
        key: str,
        change: Callable[[V], V | Unchanged],
        default: V | None = None,
        *,
        ttl: Ttl = None,
        deadline: float | None = None,
    ) -> V:
        """Stores and returns `change(value)`, which runs again whenever another client wrote first."""
        end = self._http.end(deadline)
        async with self._turn(self._path(key), end):
            losses = 0
            while True:
                entry = await self.get_entry(key, deadline=end - monotonic())
                value: V | Unchanged = changed(change, entry, default)
                if value is UNCHANGED:
                    return entry.value if entry else cast(V, default)
                if await self.compare_and_set(key, entry, value, ttl=ttl, deadline=end - monotonic()):
                    return value
                await self._http.io.sleep(backoff(losses) / 10)
                losses += 1

    async def delete(
        self, key: str, *, idempotency_key: str | None = None, deadline: float | None = None
    ) -> bool:
        """Returns whether the key had a value, if the token may read it."""
        response = await self._write(self._request("DELETE", key), self._http.end(deadline), idempotency_key)
        return bool(response.headers.get("circlet-existed") == "true")

    async def take(self, key: str, *, deadline: float | None = None) -> V | None:
        """Deletes the key and returns its value, or None. Of several callers, one gets the value."""
        end = self._http.end(deadline)
        async with self._turn(self._path(key), end):
            losses = 0
            # It reads first, so that neither a lost response nor a failed codec loses the value.
            while entry := await self.get_entry(key, deadline=end - monotonic()):
                if await self.compare_and_delete(key, entry, deadline=end - monotonic()):
                    return entry.value
                await self._http.io.sleep(backoff(losses) / 10)
                losses += 1
        return None

    async def increment(
        self,
        key: str,
        by: int = 1,
        *,
        min: int | None = None,
        max: int | None = None,
        if_match: Condition | None = None,
        ttl: Seconds | Keep | None = None,
        idempotency_key: str | None = None,
        deadline: float | None = None,
    ) -> int:
        """Adds to a counter and returns the sum. `ttl` applies if this creates the key."""
        patched = await self._patch(
            key, [increment_of(by, min, max)], if_match, ttl, idempotency_key, deadline
        )
        return cast(int, patched.counter)

    async def patch(
        self,
        key: str,
        operations: Iterable[Operation],
        *,
        if_match: Condition | None = None,
        ttl: Seconds | Keep | None = None,
        idempotency_key: str | None = None,
        deadline: float | None = None,
    ) -> Patched:
        """Applies all operations to the stored JSON, or none. `ttl` applies if this creates the key.

        With a codec, the key must have a value unless `if_match` says otherwise.
        """
        if if_match is not None or not self._values.codec:
            return await self._patch(key, operations, if_match, ttl, idempotency_key, deadline)
        refuse_idle_ttl(ttl)
        try:
            return await self._patch(key, operations, EXISTS, ttl, idempotency_key, deadline)
        except CircletError as error:
            explain_missing_value(error)
            raise

    async def _patch(
        self,
        key: str,
        operations: Iterable[Operation],
        if_match: Condition | None,
        ttl: Ttl,
        idempotency_key: str | None,
        deadline: float | None,
    ) -> Patched:
        request = operations_request("PATCH", self._path(key), ({"path": [], **each} for each in operations))
        request.headers |= headers_of(ttl)
        self._only_if(if_match, request)
        response = await self._write(request, self._http.end(deadline), idempotency_key)
        return Patched(
            response.headers["circlet-etag"],
            ttl_of(response),
            response.json().get("counter"),
            revision=revision_of(response.headers.get("circlet-revision")),
            _expires=response.headers.get("circlet-expires"),
        )

    def lock(
        self,
        key: str,
        *,
        ttl: Seconds = 15,
        wait: float | None = None,
        value: str = "",
        on_lost: Callable[[], object] | None = None,
    ) -> AbstractAsyncContextManager[Lock]:
        """Waits for the lock, and renews it until the block ends. Raises `lock_held` or `lock_lost`."""
        return Mutex(self._http, (self._bucket, key), whole(ttl), wait, value, on_lost)

    async def holder(self, key: str, *, deadline: float | None = None) -> Holder | None:
        """Returns the token and the value of the lock's holder, or None if it has none."""
        return holder_of(
            await self._send(Request("GET", lock_path(self._bucket, key)), self._http.end(deadline))
        )

    def watch_holder(self, key: str) -> AsyncGenerator[Holder | None]:
        """Yields what `holder` returns, now and whenever that changes."""
        return watch_holder(self._http, lock_path(self._bucket, key))

    async def _replace(self, request: Request, end: float, idempotency_key: str | None = None) -> object:
        return await self._write(request, end, idempotency_key)

    async def _deletes_of(self, keys: Sequence[str], end: float) -> dict[str, Request]:
        return {key: self._request("DELETE", key) for key in keys}

    async def _write_if(
        self,
        expected: Condition | None,
        request: Request,
        idempotency_key: str | None,
        deadline: float | None,
    ) -> httpx.Response | None:
        self._only_if(ABSENT if expected is None else expected, request)
        try:
            return await self._write(request, self._http.end(deadline), idempotency_key)
        except CircletError as error:
            if error.code != "precondition_failed" or error.outcome_unknown:
                raise
            return None


class SecretKeys[V = Any](AsyncAtomic[V]):
    """Keeps keys out of URLs, which proxies log. It has only what Django's cache needs, and no metadata."""

    def _request(
        self, method: str, key: str, headers: dict[str, str] | None = None, body: bytes = b""
    ) -> Request:
        return replace(super()._request(method, key, headers, body), secret=(self._bucket, key))


def _written[V](
    value: V, request: Request, response: httpx.Response, ttl: Ttl, old: Entry | None
) -> Entry[V]:
    labels = {name: text for name, text in request.headers.items() if name.startswith((META, "Content-Type"))}
    # The response to a put does not tell the expiry.
    kept = old.ttl if old else None
    left = (kept or whole(ttl[1])) if isinstance(ttl, tuple) else kept if ttl == "keep" else whole(ttl)
    revision = revision_of(response.headers.get("circlet-revision"))
    return Entry(value, response.headers["circlet-etag"], left or None, labels, revision=revision)
