"""Writes many keys with the results of single calls, at the cost of a few requests.

A batch holds only the first attempt at each write. Whatever it has not confirmed is then sent alone under the
same number, so that it is applied once, and is retried and refused as in a single call.
"""

import json
from collections.abc import Awaitable, Callable, Iterator, Mapping, Sequence
from contextlib import ExitStack
from dataclasses import dataclass

from ._errors import CircletError, problem_error
from ._http import Http, Request
from ._operation import operation_of
from ._parts import each
from ._process import process
from ._send import WRITERS_MAX, log_warning, send

BATCH_WRITES = 64  # A coordinator runs so many at once. Further ones would spend their timeout waiting.
BATCH_BYTES = 512 * 1024  # Of the values. In base64, they stay below the 1 MiB that nginx admits by default.

RequestsOf = Callable[[Sequence[str], float], Awaitable[Mapping[str, Request | None]]]
"""Returns the write of each key, or None if it needs none. A key that it leaves out gets a single call."""


@dataclass(eq=False)
class _Write:
    key: str
    request: Request
    held: ExitStack
    """The key's gates and the write's number."""
    is_done: bool = False
    failure: CircletError | None = None
    """Of the attempt in a batch."""


@dataclass(frozen=True)
class BatchedWrites:
    http: Http
    bucket: str
    is_atomic: bool
    path_of: Callable[[str], str]
    requests_of: RequestsOf
    single_call: Callable[[str, float], Awaitable[object]]

    async def run(self, keys: Sequence[str], end: float) -> dict[str, object]:
        """Returns the error of each key that has failed, and anything else for the others."""
        if len(keys) == 1:
            return await each(self.http, keys, lambda key: self.single_call(key, end))
        with ExitStack() as all_held:
            held = {key: all_held.enter_context(ExitStack()) for key in keys}
            requests = await self.requests_of([key for key in keys if await self._enter(key, held[key])], end)
            writes: dict[str, _Write] = {}
            for key in keys:
                if request := requests.get(key):
                    request.headers |= held[key].enter_context(process().writer(request.path))
                    writes[key] = _Write(key, request, held[key])
                else:
                    held[key].close()
            batches = [batch for batch in _batches_of(list(writes.values())) if len(batch) > 1]
            for batch, result in (await each(self.http, batches, lambda one: self._send(one, end))).items():
                if isinstance(result, CircletError):
                    for write in batch:
                        write.failure = result

            async def finish(key: str) -> object:
                return await (
                    self._send_alone(writes[key], end) if key in writes else self.single_call(key, end)
                )

            rest = [key for key in keys if key not in requests or (key in writes and not writes[key].is_done)]
            return dict.fromkeys(keys) | await each(self.http, rest, finish)

    async def _enter(self, key: str, held: ExitStack) -> bool:
        """Passes the gates of a single call. It does not wait, because it holds those of other keys."""
        io, path = self.http.io, self.path_of(key)
        has_turn = self.is_atomic or await io.try_gate(path, 1, held)
        return has_turn and await io.try_gate(path, WRITERS_MAX, held)

    async def _send(self, batch: Sequence[_Write], end: float) -> None:
        query = dict(batch[0].request.query)
        replaces = query.pop("replace", None) is not None
        shared = {"bucket": self.bucket, "atomic": self.is_atomic} | ({"replace": True} if replaces else {})
        operations = [
            shared
            | {"key": one.key}
            | operation_of(one.request.method, one.request.headers, one.request.body)
            for one in batch
        ]
        # Escapes would turn two surrogates, which a URL cannot hold, into the name of another key.
        body = json.dumps({"operations": operations}, ensure_ascii=False).encode(errors="surrogatepass")
        request = Request("POST", "/v1/batch", query, {"Content-Type": "application/json"}, body)
        # A retry must not overlap with a replace, so that gets all the time of an attempt.
        request.is_repeatable, request.is_final = not replaces, lambda _: True
        results = (await send(self.http, request, end)).json()["results"]
        for write, result in zip(batch, results, strict=True):
            if result["status"] == 204:
                write.is_done = True
                write.held.close()
                log_warning(self.http, result.get("warning", ""), write.request.path)
            else:
                write.failure = problem_error(result["problem"])

    async def _send_alone(self, write: _Write, end: float) -> None:
        request, failure = write.request, write.failure
        is_in_doubt = failure is not None and failure.outcome_unknown
        if is_in_doubt and (self.is_atomic or "replace" in request.query):
            request.headers["Circlet-Retry"] = "true"
        try:
            with write.held:
                response = await send(self.http, request, end)
        except CircletError as error:
            # Nothing was sent, so only the batch tells what became of the write.
            if failure and error.code == "deadline_exceeded":
                raise failure from failure.__cause__
            error.outcome_unknown |= is_in_doubt and request.received.get("circlet-final") != "true"
            raise
        log_warning(self.http, response.headers.get("circlet-warning", ""), request.path)


def _batches_of(writes: Sequence[_Write]) -> Iterator[tuple[_Write, ...]]:
    batch: list[_Write] = []
    size = 0
    for write in writes:
        size += len(write.request.body)
        if len(batch) == BATCH_WRITES or size > BATCH_BYTES:
            yield tuple(batch)
            batch, size = [], len(write.request.body)
        batch.append(write)
    yield tuple(batch)
