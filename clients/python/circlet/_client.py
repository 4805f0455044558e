import re
from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Literal, Self, TypedDict, Unpack
from urllib.parse import parse_qs

from ._atomic import AsyncAtomic
from ._bucket import AsyncBucket
from ._errors import CircletError
from ._http import Http, Options, Request
from ._transact import AsyncAttempt, transact
from ._transaction import AsyncTransaction, Handle, keys_of, name_of, snapshot
from ._transaction_plan import Plan
from ._values import Codec, Entry, Format, Merge, Values

Replicas = int | Literal["one", "quorum", "all"]


class Quorum(TypedDict, total=False):
    r: Replicas | None
    w: Replicas | None
    pr: Replicas | None
    pw: Replicas | None
    sloppy: bool | None


@dataclass(frozen=True)
class Response:
    status: int
    headers: Mapping[str, str]
    body: bytes


class AsyncCirclet:
    """A client for asyncio. Tasks and event loops may share it."""

    def __init__(self, url: str | Sequence[str] | None = None, **options: Unpack[Options]) -> None:
        self._http = Http(url, **options)

    def bucket[V = Any](
        self,
        name: str,
        *,
        merge: Merge | None = None,
        format: Format = "json",
        codec: Codec[V] | None = None,
        **quorum: Unpack[Quorum],
    ) -> AsyncBucket[V]:
        """Returns a bucket's ordinary keys. `merge` combines concurrent values, given oldest first."""
        for unknown in quorum.keys() - Quorum.__optional_keys__:
            raise TypeError(f"bucket() got an unexpected keyword argument {unknown!r}")
        return AsyncBucket(self._http, name, Values(format, codec, merge), **quorum)

    def atomic[V = Any](
        self, name: str, *, format: Format = "json", codec: Codec[V] | None = None
    ) -> AsyncAtomic[V]:
        """Returns a bucket's atomic keys."""
        return AsyncAtomic(self._http, name, Values(format, codec))

    def transaction(self) -> AsyncTransaction:
        """Returns an empty transaction, whose steps change up to 64 atomic keys at one moment, or none."""
        return AsyncTransaction(self._http, Plan())

    async def transact[T](
        self, work: Callable[[AsyncAttempt], Awaitable[T]], *, deadline: float | None = None
    ) -> T:
        """Commits the steps of `work`, which runs again if a key that it has read has changed."""
        return await transact(self._http, work, self._http.end(deadline))

    async def snapshot(
        self, keys: Iterable[tuple[Handle[Any], str]], *, deadline: float | None = None
    ) -> list[Entry | None]:
        """Reads up to 64 atomic keys at one moment."""
        pairs = [(keys_of(self._http, bucket), key) for bucket, key in keys]
        names = [name_of(self._http, bucket, key) for bucket, key in pairs]
        states = await snapshot(self._http, names, self._http.end(deadline))
        return [bucket._values.resolve(state) for (bucket, _), state in zip(pairs, states, strict=True)]

    async def request(
        self,
        method: str,
        path: str,
        *,
        headers: Mapping[str, str] | None = None,
        body: bytes = b"",
        deadline: float | None = None,
    ) -> Response:
        """Calls any route. Only a GET is repeated after it may have arrived. A key's 404 is no error."""
        if not re.fullmatch("/[!-~]*", path) or "#" in path:
            raise CircletError(
                "invalid_parameter", "The path must begin with a slash, and be percent-encoded."
            )
        request = Request(method.upper(), path, {}, dict(headers or {}), body)
        request.is_repeatable = request.method == "GET"
        wait = parse_qs(path.partition("?")[2]).get("wait", [""])[0]
        request.waits = int(wait) if wait.isdecimal() else 0
        response = await self._http.send(request, self._http.end(deadline), persists=True)
        return Response(response.status_code, response.headers, response.content)

    async def aclose(self) -> None:
        """Closes idle connections, and ends each running watch at its next event. Later calls work."""
        self._http.closings += 1
        await self._http.io.close()
        await self._http.for_threads().io.close()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.aclose()
