"""The operations of `patch`. A `path` names members from the outermost object inwards."""

from dataclasses import KW_ONLY, dataclass, field
from datetime import datetime
from typing import Any, Literal, NotRequired, TypedDict, cast

from ._errors import CircletError
from ._values import Revision, expiry_of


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


def increment_of(by: int, min: int | None, max: int | None) -> Operation:
    bounds = {name: bound for name, bound in (("min", min), ("max", max)) if bound is not None}
    return cast(Operation, {"op": "increment", "by": by, **bounds})


def refuse_idle_ttl(ttl: object) -> None:
    """A patch's TTL is for a key that it creates, so it would do nothing on one that cannot create a key."""
    if ttl is not None and not isinstance(ttl, str | tuple):
        raise CircletError(
            "invalid_parameter",
            "A patch keeps the expiry, and creates no key with a codec, so ttl would do nothing. "
            "Use update or touch to change the expiry.",
        )


def explain_missing_value(error: CircletError) -> None:
    """The caller gave no condition, so the refusal must say where that came from."""
    if error.code == "precondition_failed":
        detail = (
            "The key has no value. With a codec, a patch creates none, because the codec might not "
            "decode a part of a value. Set the whole value first."
        )
        error.args = (error.code, detail)


@dataclass(frozen=True)
class Patched:
    etag: str
    ttl: int | None
    """The seconds left, or None if the value never expires."""
    counter: int | None
    """The result of the first increment."""
    _: KW_ONLY
    revision: Revision | None = field(default=None, compare=False)
    _expires: str | None = field(default=None, compare=False)
    """In ISO 8601, so that the fields are JSON."""

    @property
    def expires_at(self) -> datetime | None:
        return expiry_of(self._expires)
