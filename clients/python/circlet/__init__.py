"""The Python client of Circlet. The manual is docs/reference/python.md."""

from ._blocking import Atomic, Bucket, Circlet
from ._client import AsyncAtomic, AsyncBucket, AsyncCirclet
from ._errors import (
    BatchError,
    CircletError,
    ConflictError,
    InvalidValueError,
    LockHeldError,
    LockLostError,
    OutOfRangeError,
    PreconditionFailedError,
    UnavailableError,
)
from ._lock import Lock
from ._patch import Operation, Patched
from ._values import Codec, Entry
from ._watch import Change

__all__ = [
    "AsyncAtomic",
    "AsyncBucket",
    "AsyncCirclet",
    "Atomic",
    "BatchError",
    "Bucket",
    "Change",
    "Circlet",
    "CircletError",
    "Codec",
    "ConflictError",
    "Entry",
    "InvalidValueError",
    "Lock",
    "LockHeldError",
    "LockLostError",
    "Operation",
    "OutOfRangeError",
    "Patched",
    "PreconditionFailedError",
    "UnavailableError",
]
