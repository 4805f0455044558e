"""The operations of `patch`. A `path` names members from the outermost object inwards."""

from dataclasses import dataclass
from typing import Any, Literal, NotRequired, TypedDict


class _At(TypedDict):
    path: NotRequired[list[str]]


class _Increment(_At):
    op: Literal["increment"]
    by: NotRequired[int]
    min: NotRequired[int]
    max: NotRequired[int]


class _AddOrRemove(_At):
    op: Literal["add", "remove"]
    values: list[str]


class _Set(_At):
    op: Literal["set"]
    value: Any


class _Unset(_At):
    op: Literal["unset"]


Operation = _Increment | _AddOrRemove | _Set | _Unset


@dataclass(frozen=True)
class Patched:
    etag: str
    ttl: int | None
    """The seconds left, or None if the value never expires."""
    counter: int | None
    """The result of the first increment."""
