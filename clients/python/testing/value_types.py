"""mypy and Pyright must both find these types, and each error that a comment ignores. Nothing runs this."""

# pyright: reportUnnecessaryTypeIgnoreComment=true

from collections.abc import Generator
from typing import Any, assert_type

from circlet import (
    AsyncAtomic,
    Atomic,
    Attempt,
    Bucket,
    Change,
    Circlet,
    Codec,
    Entry,
    Lock,
    Patched,
    Revision,
)


def of_both_kinds(keys: Atomic[int] | Bucket[int]) -> None:
    assert_type(keys.get("k"), int | None)
    assert_type(keys.get("k", "none"), int | str)
    assert_type(keys.get_entry("k"), Entry[int] | None)
    assert_type(keys.get_many(["k"]), dict[str, int])
    assert_type(keys.items(), Generator[tuple[str, int]])
    assert_type(keys.entries(), Generator[tuple[str, Entry[int]]])
    assert_type(keys.watch(), Generator[Change[int]])
    assert_type(keys.update("k", lambda count: assert_type(count, int) + 1, default=0), int)
    keys.set(key="k", value=1, ttl=60)
    keys.set("k", "wrong")  # type: ignore[arg-type]
    keys.set_many({"k": "wrong"})  # type: ignore[dict-item]
    keys.has("k", wrong=1)  # type: ignore[call-arg]


def of_atomic_keys(keys: Atomic[int], tx: Attempt) -> None:
    assert_type(keys.put("k", 1), Entry[int])
    assert_type(keys.put_if("k", None, 1), Entry[int] | None)
    assert_type(keys.take("k"), int | None)
    assert_type(tx.get(keys, "k"), int | None)
    keys.put("k", "wrong")  # type: ignore[arg-type]
    keys.compare_and_set("k", None, "wrong")  # type: ignore[arg-type]
    with keys.lock("k") as lock:
        assert_type(lock, Lock)


async def of_asyncio(keys: AsyncAtomic[int]) -> None:
    assert_type(await keys.get("k"), int | None)
    assert_type(await keys.take("k"), int | None)
    await keys.set("k", "wrong")  # type: ignore[arg-type]


def of_handles(circlet: Circlet, codec: Codec[int]) -> None:
    assert_type(circlet.atomic("b", codec=codec).take("k"), int | None)
    assert_type(circlet.atomic("b").get_many(["k"]), dict[str, Any])
    assert_type(circlet.atomic("b").get("k"), Any)
    circlet.atomic("b").set("k", "anything")


def of_results(change: Change[int], entry: Entry[int], patched: Patched) -> None:
    assert_type(change.entry, Entry[int] | None)
    assert_type(entry.revision, Revision | None)
    assert_type(patched.revision, Revision | None)
    assert_type(Change("set", "k", 1, entry=entry).entry, Entry[int] | None)


def of_the_class(keys: Atomic[int]) -> None:
    """A wrapper can take a method from the class."""
    Atomic.set(keys, "k", 1)
    assert_type(Atomic.has(keys, "k"), bool)
