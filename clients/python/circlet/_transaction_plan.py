"""Merges the steps of a transaction, because a request has only one operation for each key."""

from collections.abc import Awaitable, Callable
from typing import Any

from ._errors import CircletError
from ._values import Entry

Name = tuple[str, str]
"""A bucket and a key."""
Fields = dict[str, Any]
BucketTtl = Callable[[str], Awaitable[int | None]]
"""Reads the default TTL of a bucket."""
TTL = ("ttlSeconds", "keepTtl")
VERSIONS = {"ifMatch", "ifRevision"}
LOCK_ALONE = "A transaction that checks a lock can have no other step on the key of that lock."


class Plan:
    def __init__(self) -> None:
        self.checks: dict[Name, Fields] = {}
        self.writes: dict[Name, Fields] = {}
        self.is_closed = False
        self._labels: dict[Name, Fields] = {}  # Of the values that the caller has read. A put keeps them.
        self._deleted: set[Name] = set()  # These have lost their labels.
        self._fallbacks: dict[Name, int] = {}  # For a key that its write leaves without an expiry.
        self._impossible: Name | None = None  # A key whose steps cannot all succeed, whatever is stored.

    def check(self, name: Name, condition: Fields, read: Entry | None = None) -> None:
        self._assert_open()
        check = {field: text for field, text in condition.items() if text != "*"}
        check["exists"] = "ifNoneMatch" not in condition
        if read:
            self._labels[name] = {"contentType": read.content_type, "meta": read.meta}
            check |= {"ifRevision": str(read.revision)} if read.revision else {}
        earlier = self.checks.get(name, check)
        shared = earlier.keys() & check.keys()
        if ("ifLockToken" in earlier) != ("ifLockToken" in check):
            raise CircletError("invalid_parameter", LOCK_ALONE)
        if VERSIONS & earlier.keys() and VERSIONS & check.keys() and not VERSIONS & shared:
            raise CircletError(
                "invalid_parameter",
                "A transaction cannot check one key both by its ETag and by its revision.",
            )
        if any(earlier[field] != check[field] for field in shared):
            self._impossible = self._impossible or name
        self.checks[name] = check | earlier

    def check_free(self, name: Name) -> None:
        """Requires that the key has no value after the steps so far."""
        self._assert_open()
        if name not in self.writes:
            self.check(name, {"ifNoneMatch": "*"})
        elif self.writes[name]["op"] != "delete":
            self._impossible = self._impossible or name

    def write(self, name: Name, write: Fields) -> None:
        """Leaves one write that does what the key's steps would do, one after another."""
        self._assert_open()
        earlier = self.writes.get(name)
        if earlier and (earlier["op"] == "patch") != (write["op"] == "patch"):
            raise CircletError(
                "invalid_parameter",
                "A transaction cannot both patch or increment a key, and set or delete it. "
                "Set the final value instead.",
            )
        if write["op"] == "delete":
            self._deleted.add(name)
        if earlier and earlier["op"] == "delete":
            write = _without(write, "keepTtl")
        fallback = write.get("ttlSeconds", 0) if "keepTtl" in write else 0
        if earlier and _keeps_expiry(write):
            fallback = self._fallbacks[name] or fallback
            write = _without(write, *TTL) | {field: earlier[field] for field in TTL if field in earlier}
        if earlier and write["op"] == "patch":
            write["operations"] = earlier["operations"] + write["operations"]
        self.writes[name], self._fallbacks[name] = write, fallback

    async def operations(self, bucket_ttl: BucketTtl, assumed: dict[Name, bool]) -> dict[Name, Fields]:
        """The writes come first, in the caller's order, so the first operation is the primary.

        `assumed` says whether a key has a value. It gains each unchecked key whose TTL depends on that.
        """
        self.is_closed = True
        if self._impossible:
            is_lock = "ifLockToken" in self.checks.get(self._impossible, {})
            detail = "A condition contradicts another step, or the value that was read."
            error = CircletError("lock_lost" if is_lock else "precondition_failed", detail)
            error.bucket, error.key = self._impossible
            raise error
        operations = {name: self._operation(name) for name in self.writes | self.checks}
        for name, fallback in self._fallbacks.items():
            if fallback:
                ttl = await self._ttl(name, bucket_ttl, assumed)
                operations[name] = _without(operations[name], *TTL) | ttl
        return operations

    async def _ttl(self, name: Name, bucket_ttl: BucketTtl, assumed: dict[Name, bool]) -> Fields:
        """Returns the fields with which one write has the effect of both its own TTL and its fallback."""
        write, fallback = self.writes[name], self._fallbacks[name]
        keeps, exists = _keeps_expiry(write), self.checks.get(name, {}).get("exists")
        if_stored = {"keepTtl": True, "ttlSeconds": fallback}
        if keeps and exists:
            return if_stored
        if_new = (write["ttlSeconds"] if "ttlSeconds" in write else await bucket_ttl(name[0])) or fallback
        if keeps and if_new == fallback:
            return if_stored
        if not keeps or exists is False:
            return {"ttlSeconds": if_new}
        if assumed.setdefault(name, True):
            return if_stored | {"ifMatch": "*"}
        return {"ttlSeconds": if_new, "ifNoneMatch": "*"}

    def _operation(self, name: Name) -> Fields:
        operation: Fields = {"op": "check", "bucket": name[0], "key": name[1]} | self.writes.get(name, {})
        if operation["op"] == "put" and name not in self._deleted:
            operation |= self._labels.get(name, {})
        check = self.checks.get(name)
        if not check:
            return operation
        if "ifLockToken" in check and name in self.writes:
            raise CircletError("invalid_parameter", LOCK_ALONE)
        for field in ("ifLockToken", "ifMatch", "ifRevision"):
            if field in check:
                return operation | {field: check[field]}
        return operation | {"ifMatch" if check["exists"] else "ifNoneMatch": "*"}

    def _assert_open(self) -> None:
        if self.is_closed:
            raise CircletError("invalid_parameter", "This transaction has ended, and takes no more steps.")


def _keeps_expiry(write: Fields) -> bool:
    return write["op"] == "patch" or "keepTtl" in write


def _without(fields: Fields, *names: str) -> Fields:
    return {name: value for name, value in fields.items() if name not in names}
