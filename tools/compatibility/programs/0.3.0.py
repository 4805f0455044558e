"""Wrappers, test doubles and uses of results, written against 0.3.0. It needs a cluster at CIRCLET_URL."""

import copy
import json
import pickle
import uuid
from dataclasses import asdict, astuple, dataclass, fields, replace
from typing import Any, Protocol
from unittest.mock import create_autospec

import yaml
from circlet import Atomic, Change, Circlet, Entry, Patched

keys: Atomic[int] = Circlet().atomic(uuid.uuid4().hex)
keys.set("k", 1, ttl=600)
patched = keys.patch("k", [{"op": "increment"}])
entry, change = keys.get_entry("k"), next(keys.watch())
assert entry

HEADERS = {"Content-Type": "application/json"}
SHAPES: list[tuple[Any, dict[str, Any]]] = [
    (entry, {"value": 2, "etag": entry.etag, "ttl": entry.ttl, "_headers": HEADERS}),
    (patched, {"etag": entry.etag, "ttl": patched.ttl, "counter": 2}),
    (change, {"type": "set", "key": "k", "value": 2, "error": None}),
]
for result, shape in SHAPES:
    assert vars(result) == asdict(result) == shape
    assert [field.name for field in fields(result)] == list(result.__match_args__) == list(shape)
    assert astuple(result) == tuple(shape.values())
    assert (
        json.loads(json.dumps(result, default=vars))
        == yaml.safe_load(yaml.safe_dump(asdict(result)))
        == shape
    )
    assert result == type(result)(*shape.values()) == type(result)(**shape)
    for same in (
        copy.copy(result),
        copy.deepcopy(result),
        pickle.loads(pickle.dumps(result)),
        replace(result),
    ):
        assert same == result
        assert vars(same) == shape

assert repr(Entry(1, '"a"', None, HEADERS)) == "Entry(value=1, etag='\"a\"', ttl=None)"
assert repr(Patched('"a"', None, 1)) == "Patched(etag='\"a\"', ttl=None, counter=1)"
assert repr(change) == "Change(type='set', key='k', value=2, error=None)"
assert {change} == {Change("set", "k", 2)}
match change:
    case Change("set", key, value, None):
        assert (key, value) == ("k", 2)
    case _:
        raise AssertionError(change)


@dataclass(frozen=True)
class Received(Change[int]):
    at: float = 0


assert asdict(Received("delete", "k", None, None, 5)) == vars(Change("delete", "k")) | {"at": 5}


class Counters(Protocol):
    def get_entry(self, key: str) -> Entry[int] | None: ...
    def compare_and_set(self, key: str, expected: Entry[int] | None, value: int) -> bool: ...


def double(counters: Counters) -> bool:
    found = counters.get_entry("k")
    return found is not None and counters.compare_and_set("k", found, 2 * found.value)


class Rebuilding:
    """Passes on an entry that it has built from the fields of the real one."""

    def get_entry(self, key: str) -> Entry[int] | None:
        found = keys.get_entry(key)
        return Entry(**asdict(found)) if found else None

    def compare_and_set(self, key: str, expected: Entry[int] | None, value: int) -> bool:
        return keys.compare_and_set(key, expected, value)


assert double(keys)
assert double(Rebuilding())
assert keys.get("k") == 8

mock = create_autospec(Atomic, instance=True)
mock.get_entry.return_value = entry
double(mock)
mock.compare_and_set.assert_called_once_with("k", entry, 4)
