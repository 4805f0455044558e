import asyncio
import math
import threading
import uuid
from collections.abc import AsyncGenerator, Callable
from concurrent.futures import Future
from contextlib import AbstractAsyncContextManager, AsyncContextDecorator, asynccontextmanager
from functools import partial
from time import monotonic
from typing import Any

from ._errors import CircletError
from ._http import ATTEMPT_SECONDS, Http, Request, backoff, log
from ._io import run
from ._process import process

TRUSTED = 0.9  # The share of a lease that the client counts on, since clocks run at different rates.
RENEW_WITH_LEFT = 0.6  # The share of a lease that is left when the client renews it.
RENEW_PAUSE_SECONDS_MIN = 0.05
GIVE_UP_SECONDS = 2
WAIT_SECONDS_MAX = 10  # Of one request. The next resumes its place in the queue.


class Lock:
    """A held lock. A thread renews and releases it, despite a busy event loop or a cancellation."""

    def __init__(self, token: int, ttl: int, since: float) -> None:
        self.token = token
        """The fencing token. Every later owner has a higher one."""
        self._ttl = ttl
        self._end = since + ttl * TRUSTED
        self._owner = process()
        self._releasing = threading.Event()
        self._released: Future[None] = Future()

    @property
    def held(self) -> bool:
        """False once the lease may have ended, after the release, and in a forked child."""
        return self._owner is process() and not self._releasing.is_set() and monotonic() < self._end

    def _keep(self, http: Http, path: str, lease: str, on_lost: Callable[[], object]) -> None:
        """The lock's thread: renews the lease until the block ends, and then releases the lock."""

        def send(method: str, end: float) -> None:
            run(http.send(Request(method, path, {"lease": lease}), end))

        try:
            self._wait_for_renewal()
            while self.held:
                self._renew(send)
                self._wait_for_renewal()
            if not self._releasing.is_set():
                on_lost()
                self._releasing.wait()
            self._release(send)
        finally:
            self._released.set_result(None)

    def _wait_for_renewal(self) -> None:
        """Returns early if the block ends."""
        due = self._end - self._ttl * RENEW_WITH_LEFT
        self._releasing.wait(max(RENEW_PAUSE_SECONDS_MIN, due - monotonic()))

    def _renew(self, send: Callable[[str, float], None]) -> None:
        began = monotonic()
        # One request that hangs must leave time for another.
        timeout = min(ATTEMPT_SECONDS, self._ttl / 3)
        try:
            send("PUT", min(self._end, began + timeout))
        except CircletError as error:
            log.warning("A lock was not renewed: %s", error.code)
            if not error.transient:
                self._mark_lost()
            return
        if self.held:
            self._end = began + self._ttl * TRUSTED

    def _release(self, send: Callable[[str, float], None]) -> None:
        try:
            send("DELETE", monotonic() + min(ATTEMPT_SECONDS, self._ttl))
        except CircletError as error:
            if error.code != "lock_lost":
                log.warning("A lock was not released, and ends with its lease: %s", error)
            elif not error.outcome_unknown:
                self._mark_lost()

    def _mark_lost(self) -> None:
        self._end = -math.inf


async def _acquire(http: Http, path: str, ttl: int, end: float) -> tuple[Lock, str]:
    # A waiter that has died must not get a whole lease.
    headers = {"Idempotency-Key": uuid.uuid4().hex, "Circlet-TTL": str(ttl), "Circlet-Short-Lease": "true"}
    # The first request does not wait, so that it passes a hung coordinator quickly.
    wait = 0
    failures = 0
    closings = http.closings  # It rises when the application closes the client.
    must_give_up = False  # A request has taken a place, or may have won the lock.
    try:
        while True:
            try:
                won = await _request(http, path, headers, ttl, wait)
                if http.closings == closings:
                    return won
                must_give_up = True
            except CircletError as error:
                if wait > 0 or error.outcome_unknown:
                    must_give_up = True
                is_worth_retrying = error.transient or error.code in ("lock_held", "lock_lost")
                if monotonic() >= end or not is_worth_retrying:
                    raise
                if error.transient:
                    http.warn(f"The wait for a lock goes on after {error}")
                    await http.io.sleep(max(0, min(backoff(failures), end - monotonic())))
                    failures += 1
            if http.closings != closings:
                raise CircletError("aborted", "The client was closed while it waited for a lock.")
            wait = math.ceil(max(0, min(WAIT_SECONDS_MAX, end - monotonic())))
    except (CircletError, asyncio.CancelledError, KeyboardInterrupt) as error:
        if must_give_up or not isinstance(error, CircletError):
            # A thread outlasts the cancellation, and the process waits for it.
            threading.Thread(target=_give_up, args=(http.for_threads(), path, headers), daemon=False).start()
        raise


def _give_up(http: Http, path: str, headers: dict[str, str]) -> None:
    """Leaves the queue, or releases the lock if a request that was cut short has won it."""
    try:
        run(http.send(Request("DELETE", path, {}, headers), monotonic() + GIVE_UP_SECONDS))
    except CircletError as error:
        # A coordinator of 0.2.0 refuses this request, and takes the closed connection for it.
        if error.transient:
            log.warning("A lock that was given up may stay held for one lease: %s", error.code)


async def _request(http: Http, path: str, headers: dict[str, str], ttl: int, wait: int) -> tuple[Lock, str]:
    request = Request("POST", path, {"wait": wait}, headers, waits=wait)
    if wait:
        request.is_final = lambda _: True  # The retry needs a new `wait`.
    grant = (await http.send(request, monotonic() + wait + ATTEMPT_SECONDS)).json()
    if grant.get("short"):
        request = Request("PUT", path, {"lease": grant["lease"]})
        grant = (await http.send(request, monotonic() + ATTEMPT_SECONDS)).json()
    since = request.sent + grant["waitedMs"] / 1000
    if monotonic() - since >= ttl / 2:
        raise CircletError("no_response", "The lock came too late to use.", transient=True, unknown=True)
    return Lock(int(grant["token"]), ttl, since), grant["lease"]


@asynccontextmanager
async def _hold(
    http: Http, path: str, ttl: int, wait: float | None, on_lost: Callable[[], object] | None
) -> AsyncGenerator[Lock, None]:
    def notify() -> None:
        if on_lost and not lock._releasing.is_set():
            on_lost()

    lock, lease = await _acquire(http, path, ttl, math.inf if wait is None else monotonic() + wait)
    callback = notify if http.blocking else partial(asyncio.get_running_loop().call_soon_threadsafe, notify)
    threading.Thread(target=lock._keep, args=(http.for_threads(), path, lease, callback), daemon=True).start()
    try:
        yield lock
    finally:
        finished = monotonic()
        # A forked child must not release its parent's lock.
        if lock._owner is process():
            lock._releasing.set()
            await http.io.join(lock._released)
    if lock._owner is process() and finished >= lock._end:
        raise CircletError("lock_lost", "The lease may have ended before the block did.")


class Mutex(AsyncContextDecorator):
    """Acquires the lock anew for each block, so that threads and tasks can share and reuse it."""

    def __init__(
        self, http: Http, path: str, ttl: int, wait: float | None, on_lost: Callable[[], object] | None
    ) -> None:
        self._hold = partial(_hold, http, path, ttl, wait, on_lost)
        self._caller: Callable[[], object] = threading.get_ident if http.blocking else asyncio.current_task
        self._blocks: list[tuple[object, AbstractAsyncContextManager[Lock]]] = []

    async def __aenter__(self) -> Lock:
        block = self._hold()
        lock = await block.__aenter__()
        self._blocks.append((self._caller(), block))
        return lock

    async def __aexit__(self, *failure: Any) -> None:
        # Blocks overlap after a lost lease. An exit stack can end a block that another caller began.
        own = [(caller, block) for caller, block in self._blocks.copy() if caller == self._caller()]
        caller, block = own[-1] if own else self._blocks[0]
        self._blocks.remove((caller, block))
        await block.__aexit__(*failure)
