import math
from dataclasses import dataclass
from itertools import pairwise
from traceback import walk_tb
from typing import Any, Self, cast

import httpx

ATTEMPTS = 6
REDIRECTS = (301, 302, 307, 308)


class CircletError(Exception):
    """A failed call. Its message holds no key, value or token."""

    bucket: str | None = None
    key: str | None = None
    """Where a transaction was refused, or a listing could not read a value."""
    _attempts = math.inf
    """How many attempts the cause is worth. A wrong URL or certificate must not use up a long deadline."""

    def __new__(cls, /, *args: Any, **named: Any) -> Self:
        """Chooses the subclass by the code."""
        if cls is not CircletError:
            return super().__new__(cls)  # A subclass may take any arguments.
        code = args[0] if args else named.get("code", "")
        chosen: Any = UnavailableError if named.get("transient") else _CLASSES.get(code, cls)
        return cast(Self, super().__new__(chosen))

    def __init__(self, code: str, detail: str, *, transient: bool = False, unknown: bool = False) -> None:
        super().__init__(code, detail)
        self.code = code
        self.transient = transient
        """Whether the cause may pass."""
        self.outcome_unknown = unknown
        """Whether the write may have been applied, or may still be."""
        self.problem: dict[str, Any] = {}
        """The coordinator's problem document, with `status` and `traceId`."""

    def __str__(self) -> str:
        doubt = " The write may have been applied." if self.outcome_unknown else ""
        return f"{self.code}: {self.args[1]}{doubt}"


class UnavailableError(CircletError):
    """The cause may pass, as after `unreachable`, `timeout` or `quorum_unavailable`."""


class ConflictError(CircletError):
    """The key has concurrent writes, and the bucket has no `merge`."""


class InvalidValueError(CircletError):
    """The value could not be encoded or decoded."""


@dataclass(frozen=True)
class Holder:
    """Who holds a lock."""

    token: int
    value: str


class LockHeldError(CircletError):
    """The lock had another owner until the end of `wait`."""

    @property
    def holder(self) -> Holder | None:
        """None if the lock was changing hands."""
        found = self.problem.get("holder")
        return Holder(int(found["token"]), found["value"]) if found else None


class LockLostError(CircletError):
    """The lease may have ended before the block did."""


class OutOfRangeError(CircletError):
    """The increment would pass its `min` or `max`."""


class PreconditionFailedError(CircletError):
    """The key is not as `if_match` expects."""


class BatchError(CircletError):
    """A call for many keys has failed for some of them."""

    errors: dict[str, CircletError]
    values: dict[str, Any]
    """The values that `get_many` has read."""

    def __str__(self) -> str:
        # The detail ends with the error of one key, which has an outcome of its own.
        doubt = "Some keys may have been changed. " if self.outcome_unknown else ""
        return f"{self.code}: {doubt}{self.args[1]}"


class _UnavailableBatchError(BatchError, UnavailableError):
    """Every key has failed for a cause that may pass."""


_CLASSES = {
    "batch_failed": BatchError,
    "conflict": ConflictError,
    "invalid_value": InvalidValueError,
    "lock_held": LockHeldError,
    "lock_lost": LockLostError,
    "out_of_range": OutOfRangeError,
    "precondition_failed": PreconditionFailedError,
}


def batch_error(errors: dict[str, CircletError], values: dict[str, Any], verb: str) -> BatchError:
    detail = f"{len(errors)} of the keys could not be {verb}. The first: {next(iter(errors.values()))}"
    transient = all(each.transient for each in errors.values())
    error = (_UnavailableBatchError if transient else BatchError)("batch_failed", detail, transient=transient)
    error.errors, error.values = errors, values
    return error


def is_refusal(error: CircletError) -> bool:
    """Whether waiting is unlikely to help, as after a 4xx of a coordinator or a proxy."""
    return not error.transient or error._attempts < math.inf


def lacks_room(error: CircletError) -> bool:
    """While large responses fill a coordinator's memory, it refuses a batch but serves small gets."""
    return error.code == "overloaded" and error.problem.get("reason") != "rate"


def interruption_behind(failure: Exception) -> OSError | None:
    """Returns what a signal's handler has raised, such as TimeoutError, if httpx took that for the socket's.

    A handler is known by its argument, which is the frame that it has interrupted.
    """
    match getattr(failure.__cause__, "args", None):
        case (OSError() as error,):
            for (outer, _), (inner, _) in pairwise(walk_tb(error.__traceback__)):
                values = inner.f_locals.values()
                if any(
                    each is outer for value in values for each in (value if type(value) is tuple else [value])
                ):
                    return error
    return None


def problem_error(problem: dict[str, Any]) -> CircletError:
    transient = problem["status"] in (408, 429) or problem["status"] >= 500
    unknown = problem.get("outcome") == "unknown"
    code = "no_route" if problem.get("reason") == "no_route" else problem["code"]
    # The coordinator's advice on a held lock is for HTTP callers.
    detail = (
        "The lock has another owner, or its key holds other data."
        if code == "lock_held"
        else problem["detail"]
    )
    if code == "lock_held" and (holder := problem.get("holder")):
        detail = f"The lock has another owner, with the fencing token {holder['token']}."
    if code == "no_route":
        detail = "The server has no such route. Give the URL without /v1, and check the release."
    error = CircletError(code, detail, transient=transient, unknown=unknown)
    error.problem = problem
    return error


def check(response: httpx.Response) -> None:
    """Raises unless a coordinator reports success, siblings or no value. Proxies send any status."""
    status = response.status_code
    if "circlet-trace-id" in response.headers:
        if status in (200, 204, 300, 304):
            return
        if response.headers.get("content-type", "").startswith("application/problem+json"):
            problem = response.json()
            if status == 404 and problem.get("reason") != "no_route":
                return
            raise problem_error(problem)
    detail = f"A proxy or another server responded with status {status}, not a coordinator."
    is_refused = status in REDIRECTS or 400 <= status < 500
    error = CircletError("unexpected_response", detail, transient=True, unknown=not is_refused)
    if status < 500 and status not in (408, 429):
        error._attempts = 1 if status in (*REDIRECTS, 413) else ATTEMPTS
    raise error
