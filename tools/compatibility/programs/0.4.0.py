"""Wrappers, test doubles and uses of results, written against 0.4.0. It needs a cluster at CIRCLET_URL."""

import copy
import pickle
import uuid
from collections.abc import Callable
from dataclasses import FrozenInstanceError, replace
from typing import Any, Protocol
from unittest import TestCase
from unittest.mock import create_autospec

from circlet import Atomic, Attempt, Change, Circlet, Committed, Condition, Entry, Holder, Patched, Revision

circlet = Circlet()
keys: Atomic[int] = circlet.atomic(uuid.uuid4().hex)
keys.set("k", 1, ttl=600)
patched = keys.patch("k", [{"op": "increment"}])
entry, change = keys.get_entry("k"), next(keys.watch())
assert entry
assert isinstance(entry.revision, Revision)
assert entry.expires_at

COPIES: list[Callable[[Any], Any]] = [
    copy.copy,
    copy.deepcopy,
    replace,
    lambda it: pickle.loads(pickle.dumps(it)),
]
for copied in COPIES:
    assert copied(change).etag == entry.etag
    for result in (copied(entry), copied(patched), copied(change).entry):
        assert isinstance(result.revision, Revision)
        assert (result.revision, result.expires_at) == (entry.revision, entry.expires_at)

assert replace(entry, value=3).revision == entry.revision
assert replace(entry, revision=Revision(7)).revision == 7
assert replace(entry, revision=None) == entry
TestCase().assertRaises(FrozenInstanceError, setattr, entry, "revision", None)
match change:
    case Change("set", entry=Entry(2, revision=revision)):
        assert revision == entry.revision
    case _:
        raise AssertionError(change)

# What pickle.dumps made of a change on 0.4.0.
STORED = (
    b"ccopy_reg\n_reconstructor\np0\n(ccirclet._watch\nChange\np1\nc__builtin__\nobject\np2\nNt"
    b"p3\nRp4\n(dp5\nVtype\np6\nVset\np7\nsVkey\np8\nVk\np9\nsVvalue\np10\nI1\nsVerror\np11\nNsVentry\n"
    b'p12\ng0\n(ccirclet._values\nEntry\np13\ng2\nNtp14\nRp15\n(dp16\ng10\nI1\nsVetag\np17\nV"a"\np1'
    b"8\nsVttl\np19\nNsV_headers\np20\n(dp21\nsVrevision\np22\ng0\n(ccirclet._values\nRevision\np"
    b"23\nc__builtin__\nlong\np24\nI7\ntp25\nRp26\nsV_expires\np27\nNsbsb."
)
assert pickle.loads(STORED).entry.revision == 7

fake = Entry(1, '"a"', None, {"Content-Type": "application/json"}, revision=Revision(7))
assert (fake.revision, fake.expires_at, fake.meta) == (7, None, {})
assert Change("set", "k", 1, entry=fake).etag == '"a"'
assert Change("delete", "k").entry is None
assert Patched('"a"', None, 1, revision=Revision(7)).revision == 7
assert Committed('"a"', Revision(7)).counter(keys, "k") is None
assert vars(Holder(1, "ada")) == {"token": 1, "value": "ada"}


class Counters(Protocol):
    def get_entry(self, key: str) -> Entry[int] | None: ...
    def compare_and_set(self, key: str, expected: Condition | None, value: int) -> bool: ...


def double(counters: Counters) -> bool:
    found = counters.get_entry("k")
    return found is not None and counters.compare_and_set("k", found.revision, 2 * found.value)


class Forwarding:
    def __getattr__(self, name: str) -> Any:
        return getattr(keys, name)


def add_one(tx: Attempt) -> None:
    tx.set(keys, "k", tx.get(keys, "k", 0) + 1)


assert double(keys)
assert double(Forwarding())
circlet.transact(add_one)
assert keys.get_many(["k", "missing"]) == {"k": 9}

mock, attempt = create_autospec(Atomic, instance=True), create_autospec(Attempt, instance=True)
mock.get_entry.return_value, attempt.get.return_value = fake, 1
double(mock)
add_one(attempt)
mock.compare_and_set.assert_called_once_with("k", 7, 2)
attempt.set.assert_called_once_with(keys, "k", 2)
