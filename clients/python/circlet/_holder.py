"""Reads and watches who holds a lock."""

from collections.abc import AsyncGenerator
from time import monotonic

import httpx

from ._errors import CircletError, Holder, problem_error
from ._http import ATTEMPT_SECONDS, Http, Request, backoff

WAIT_SECONDS = 10
POLL_SECONDS_MIN = 0.2


def holder_of(response: httpx.Response) -> Holder | None:
    body = response.json()
    if response.status_code != 404:
        return Holder(int(body["token"]), body["value"])
    if body.get("reason") != "no_holder":
        raise problem_error(body)
    return None


async def watch_holder(http: Http, path: str) -> AsyncGenerator[Holder | None]:
    closings, failures = http.closings, 0
    # The first request fails as a read does, so that a wrong URL does not go unnoticed.
    known = await http.send(Request("GET", path), http.end(None), persists=True)
    yield holder_of(known)
    while http.closings == closings:
        request = Request("GET", path)
        if not failures:
            tag = {"If-None-Match": known.headers["circlet-etag"]} if holder_of(known) else {}
            request = Request(
                "GET", path, {"wait": WAIT_SECONDS}, tag, waits=WAIT_SECONDS, is_final=lambda _: True
            )
        try:
            response = await http.send(request, monotonic() + request.waits + ATTEMPT_SECONDS)
        except CircletError as error:
            # A token can expire during a wait, and the next request has a fresh one.
            if not (error.transient or request.waits):
                raise
            http.warn(f"The watch of a lock goes on after {error}")
            failures += 1
            await http.io.sleep(backoff(failures + 1))
            continue
        failures = 0
        if response.status_code == 304 or holder_of(response) == holder_of(known):
            # A coordinator that shuts down ends every wait at once.
            if request.waits:
                await http.io.sleep(max(0, request.sent + POLL_SECONDS_MIN - monotonic()))
        elif http.closings == closings:
            known = response
            yield holder_of(known)
