"""The Python client of Circlet. The manual is docs/reference/python.md."""

from ._atomic import AsyncAtomic
from ._blocking import Atomic, Attempt, Bucket, Circlet, Transaction
from ._bucket import AsyncBucket
from ._client import AsyncCirclet, Response
from ._conditions import ABSENT, EXISTS, Condition
from ._errors import (
    BatchError,
    CircletError,
    ConflictError,
    Holder,
    InvalidValueError,
    LockHeldError,
    LockLostError,
    OutOfRangeError,
    PreconditionFailedError,
    UnavailableError,
)
from ._keys import UNCHANGED, Unchanged
from ._lease import Lock
from ._patch import Operation, Patched
from ._transact import AsyncAttempt
from ._transaction import AsyncTransaction, Committed
from ._values import Codec, Entry, Revision
from ._watch import Change

__all__ = [
    "ABSENT",
    "EXISTS",
    "UNCHANGED",
    "AsyncAtomic",
    "AsyncAttempt",
    "AsyncBucket",
    "AsyncCirclet",
    "AsyncTransaction",
    "Atomic",
    "Attempt",
    "BatchError",
    "Bucket",
    "Change",
    "Circlet",
    "CircletError",
    "Codec",
    "Committed",
    "Condition",
    "ConflictError",
    "Entry",
    "Holder",
    "InvalidValueError",
    "Lock",
    "LockHeldError",
    "LockLostError",
    "Operation",
    "OutOfRangeError",
    "Patched",
    "PreconditionFailedError",
    "Response",
    "Revision",
    "Transaction",
    "UnavailableError",
    "Unchanged",
]
