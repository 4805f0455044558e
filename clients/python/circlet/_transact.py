"""Runs a function that reads keys and adds steps, again and again until its reads hold at the commit."""

from collections.abc import Awaitable, Callable
from itertools import count
from time import monotonic
from typing import Any, TypeVar, overload

from ._conditions import ABSENT, condition_of
from ._errors import CircletError
from ._http import Http, backoff
from ._transaction import Handle, Steps, commit, keys_of, snapshot
from ._transaction_plan import Name, Plan
from ._values import State, V, Values

T = TypeVar("T")


class _Stale(Exception):
    """A key that the attempt has read has changed."""


class AsyncAttempt(Steps):
    """One run of the function of `transact`.

    It reads keys one by one, so it can see half of another transaction. What it concludes therefore counts
    only once a commit or a snapshot has found all those keys unchanged.
    """

    def __init__(self, http: Http, end: float) -> None:
        super().__init__(http, Plan())
        self._end = end
        self._reads: dict[Name, State] = {}

    @overload
    async def get(self, bucket: "Handle[V]", key: str) -> V | None: ...
    @overload
    async def get(self, bucket: "Handle[V]", key: str, default: T) -> V | T: ...
    async def get(self, bucket: "Handle[Any]", key: str, default: Any = None) -> Any:
        """Returns the value, and makes the commit depend on it. It sees the attempt's own set and delete."""
        keys, name = keys_of(self._http, bucket), self._name(bucket, key)
        own = self._plan.writes.get(name)
        if own and own["op"] == "patch":
            raise CircletError(
                "invalid_parameter", "get cannot see the result of a patch. Read the key before that step."
            )
        if own:
            state = own | {"status": 200 if own["op"] == "put" else 404}
        else:
            # Concurrent gets of one key must agree, because the commit can check only one version.
            state = self._reads.get(name) or self._reads.setdefault(name, await keys._read(key, self._end))
        entry = keys._values.resolve(state)
        return entry.value if entry else default

    async def _run(self, work: Callable[["AsyncAttempt"], Awaitable[T]]) -> T:
        try:
            result = await work(self)
        except Exception:
            await self._end_without_commit()
            raise
        await (self._commit() if self._plan.checks or self._plan.writes else self._end_without_commit())
        return result

    async def _commit(self) -> None:
        for name, state in self._reads.items():
            entry = Values("bytes", None).resolve(state)
            self._plan.check(name, condition_of(entry or ABSENT), entry)
        try:
            await commit(self._http, self._plan, self._end)
        except CircletError as error:
            if error.problem.get("status") == 412 and (error.bucket, error.key) in self._reads:
                raise _Stale from None
            # A refusal names only one key. For example, a number is taken because its counter has moved on.
            if error.key is not None:
                await self._assert_unchanged()
            raise

    async def _end_without_commit(self) -> None:
        self._plan.is_closed = True
        if len(self._reads) > 1:  # A single read was always true at one moment.
            await self._assert_unchanged()

    async def _assert_unchanged(self) -> None:
        etags = [state["etag"] for state in self._reads.values()]
        if [state.get("etag") for state in await snapshot(self._http, list(self._reads), self._end)] != etags:
            raise _Stale


async def transact(http: Http, work: Callable[[AsyncAttempt], Awaitable[T]], end: float) -> T:
    for losses in count():
        try:
            return await AsyncAttempt(http, end)._run(work)
        except _Stale:
            await http.io.sleep(backoff(losses) / 10)
        if monotonic() >= end:
            break
    detail = "Other clients kept changing the keys that the transaction had read."
    raise CircletError("contention", detail, transient=True)
