from collections.abc import Callable, Sequence
from dataclasses import replace
from typing import Any, cast

from ._errors import CircletError
from ._http import Request
from ._keys import UNCHANGED, Ttl, Unchanged, _Keys, changed, headers_of
from ._values import Entry, State, state_of


class AsyncBucket[V = Any](_Keys[V]):
    """Ordinary keys, which keep concurrent writes as siblings."""

    _kind = "kv"

    async def update(
        self,
        key: str,
        change: Callable[[V], V | Unchanged],
        default: V | None = None,
        *,
        ttl: Ttl = None,
        deadline: float | None = None,
    ) -> V:
        """Stores and returns `change(value)`. A concurrent write becomes a sibling, which a read merges."""
        end = self._http.end(deadline)
        async with self._turn(self._path(key), end):
            while True:
                state, quorum = await self._read_for_update(key, end)
                entry: Entry[V] | None = self._values.resolve(state)
                context = state.get("context")
                if not (entry and state["siblingsOmitted"]):
                    break
                # Storing the merge of these siblings makes room for the rest.
                put = self._put(key, entry.value, headers_of(_kept(entry), context), entry)
                await self._write(replace(put, query=quorum), end)
            value: V | Unchanged = changed(change, entry, default)
            if value is UNCHANGED:
                return entry.value if entry else cast(V, default)
            if entry and ttl is None:
                ttl = _kept(entry)
            put = self._put(key, value, headers_of(ttl, context), entry)
            await self._write(replace(put, query=quorum), end)
            return value

    async def delete(self, key: str, *, deadline: float | None = None) -> bool:
        """Returns whether the key had a value. It reads first, so that a retry deletes no later write."""
        end, existed = self._http.end(deadline), False
        async with self._turn(self._path(key), end):
            while True:
                state = await self._read(key, end)
                if state["status"] == 404:
                    break
                await self._write(self._request("DELETE", key, headers_of(None, state["context"])), end)
                existed = True
                if not state["siblingsOmitted"]:
                    break
        return existed

    async def _replace(self, request: Request, end: float, idempotency_key: str | None = None) -> object:
        async with self._turn(request.path, end):
            return await self._write(self._replacing(request), end, idempotency_key)

    def _replacing(self, put: Request) -> Request:
        put.query["replace"] = 1
        return put

    async def _deletes_of(self, keys: Sequence[str], end: float) -> dict[str, Request | None]:
        try:
            states = await self._read_batch(keys, end, lambda _: True) if keys else {}
        except CircletError:
            return {}  # Each key gets a single call, which retries or says why it fails.
        return {
            key: None
            if state["status"] == 404
            else self._request("DELETE", key, headers_of(None, state["context"]))
            for key, state in states.items()
        }

    async def _read_for_update(self, key: str, end: float) -> tuple[State, dict[str, object]]:
        """With a merge, goes on without owners that are down: a value that they hold becomes a sibling.

        It also returns the quorum for the put, for which the coordinator reads the expiry.
        """
        if not self._may_skip_owners():
            return await self._read(key, end), self._quorum
        for quorum in (None, 1):
            request = Request("GET", self._path(key), self._quorum | {"r": quorum})
            request.is_final = lambda error: error.problem.get("ownersDown") is True
            try:
                return state_of(await self._send(request, end)), request.query
            except CircletError as error:
                if not request.is_final(error):
                    raise
                if not error.problem.get("got"):
                    break
        return {"status": 404}, self._quorum


def _kept(entry: Entry) -> Ttl:
    """Returns the TTL that keeps the entry's expiry.

    "keep" costs the coordinator a read, and alone would make a value permanent that expires meanwhile.
    """
    return 0 if entry.ttl is None else ("keep", entry.ttl)
