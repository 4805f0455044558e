import json
from collections.abc import AsyncGenerator, Awaitable, Callable
from contextlib import aclosing
from dataclasses import KW_ONLY, dataclass
from time import monotonic
from typing import Any, Literal

import httpx

from ._errors import ATTEMPTS, CircletError, problem_error
from ._http import ATTEMPT_SECONDS, Http, Request, backoff, has_time, log, read_response
from ._process import process
from ._values import Entry, State, siblings_of

SILENCE_SECONDS = 12  # A coordinator sends a heartbeat every five.
Event = tuple[str, str | None, dict[str, Any]]
"""The name, id and data."""


@dataclass(frozen=True)
class Change[V = Any]:
    type: Literal["set", "delete", "error"]
    key: str
    value: V | Any = None
    """None unless the type is "set"."""
    error: CircletError | None = None
    _: KW_ONLY
    entry: Entry[V] | None = None
    """What `get_entry` would return. None unless the type is "set"."""

    @property
    def etag(self) -> str | None:
        return self.entry.etag if self.entry else None


async def _events(
    http: Http, request: Request, opening: float, stall_timeout: float
) -> AsyncGenerator[Event]:
    """Yields the events of one stream, and raises when it ends or makes no progress."""
    async with http.attempt(request, opening) as (response, chunks):
        if not response.headers.get("content-type", "").startswith("text/event-stream"):
            await read_response((response, chunks), monotonic() + opening)
        response.request.extensions["timeout"]["read"] = stall_timeout
        rest, progress, reader = b"", monotonic(), process()
        fields: dict[bytes, str] = {}
        async for chunk in chunks:
            # `iter_lines` would also split at U+2028, which a key can hold.
            *lines, rest = (rest + chunk).split(b"\n")
            for line in lines:
                if line.strip():
                    label, _, text = line.partition(b":")
                    fields[label] = text.strip().decode()
                    continue
                event, fields = fields, {}
                name = event.get(b"event")
                if name == "error":
                    # A new stream may succeed, with a fresh token or on another coordinator.
                    error = problem_error(json.loads(event[b"data"]))
                    error.transient = True
                    raise error
                if name in ("reset", "change", "unreadable", "synced", "cursor"):
                    data = json.loads(event[b"data"])
                    yield name, event.get(b"id"), data
                    if name != "cursor" or data["current"]:
                        progress = monotonic()
            if monotonic() - progress > stall_timeout or reader is not process():
                break
        raise httpx.ReadError("the stream has ended or stalled")


async def watch(
    http: Http,
    request: Request,
    resolve: Callable[[str, State], Awaitable[Entry | None]],
    on_status: Callable[[bool], object],
    cursor: str | None,
    on_cursor: Callable[[str | None], object],
) -> AsyncGenerator[Change]:
    known: dict[str, object] = {}  # The version of each live key.
    expiring: set[str] = set()
    unconfirmed: set[str] = set()  # The known keys that a reset has not sent yet.
    was_open, failures, stall_timeout = False, 0, SILENCE_SECONDS
    closings, end = http.closings, http.end(None)

    async def change_of(state: State) -> Change | None:
        key = state["key"]
        expiries = [each.get("expiresAt") for each in siblings_of(state)]
        version = (state.get("etag"), expiries)
        unconfirmed.discard(key)
        if state.get("etag") and known.get(key) == version:
            return None
        change = Change("delete", key)
        try:
            if state["status"] == 500:
                change = Change("error", key, error=problem_error(state["problem"]))
            else:
                entry = await resolve(key, state)
                if entry:
                    change = Change("set", key, entry.value, entry=entry)
        except CircletError as error:
            if error.transient:
                raise
            change = Change("error", key, error=error)
        known[key] = version
        if change.type == "delete":
            del known[key]
        (expiring.add if any(expiries) else expiring.discard)(key)
        return change

    while http.closings == closings:
        # A resumed stream is late with the expiry of values that came before its cursor.
        request.query["cursor"] = None if expiring else cursor
        began, opening = monotonic(), 1 if failures < len(http.urls) - 1 else ATTEMPT_SECONDS
        try:
            async with aclosing(_events(http, request, opening, stall_timeout)) as events:
                async for name, event_id, data in events:
                    if http.closings != closings:
                        return
                    was_open, states = True, []
                    if name == "reset":
                        cursor, unconfirmed = None, set(known)
                        on_cursor(None)
                    elif name == "synced":
                        states = [{"key": key, "status": 404} for key in unconfirmed]
                    elif name == "cursor":
                        if event_id:
                            cursor = event_id
                            on_cursor(cursor)
                        on_status(data["current"])
                        if data["current"]:
                            failures, stall_timeout, began = 0, SILENCE_SECONDS, monotonic()
                    else:
                        states = [{"status": 500, **data}]
                    for state in states:
                        change = await change_of(state)
                        if change:
                            yield change
        except CircletError as error:
            failures, error.outcome_unknown = failures + 1, False
            # The first connection fails as a read does, so that a wrong URL does not go unnoticed.
            pause = backoff(failures - 1)
            is_late = failures >= ATTEMPTS and not has_time(failures, pause, end)
            gives_up = failures >= len(http.urls) and (is_late or failures >= error._attempts)
            if not error.transient or (gives_up and not was_open):
                raise
            log.info("A watch reconnects after %s", error)
            on_status(False)
            # A long catch-up must not be restarted for ever.
            if was_open and monotonic() - began > stall_timeout:
                stall_timeout *= 2
            await http.io.sleep(pause)
