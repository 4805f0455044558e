import json
from base64 import b64decode
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any, Literal

import httpx

from ._errors import CircletError

Format = Literal["json", "text", "bytes"]
Merge = Callable[[list[Any]], Any]
State = dict[str, Any]
"""A key as listings and watches describe it."""
META = "circlet-meta-"
CONFLICT = (
    "The key has concurrent writes. Pass a merge that keeps the changes of every value, overwrite them all "
    "with set, or use atomic keys, which never conflict. Keeping only the newest value loses updates."
)


@dataclass(frozen=True)
class Entry:
    value: Any
    etag: str | None
    ttl: int | None
    """The seconds left, or None if the value never expires."""
    _headers: dict[str, str] = field(repr=False)
    """The content type and metadata, which an update keeps."""


def ttl_of(response: httpx.Response) -> int | None:
    return int(response.headers["circlet-ttl"]) if "circlet-ttl" in response.headers else None


def state_of(response: httpx.Response) -> State:
    headers = response.headers
    return {
        "status": response.status_code,
        "context": headers.get("circlet-context"),
        "etag": headers.get("circlet-etag"),
        "contentType": headers.get("content-type"),
        "meta": {name.removeprefix(META): text for name, text in headers.items() if name.startswith(META)},
        "ttlSeconds": ttl_of(response),
        "siblings": response.json()["siblings"] if response.status_code == 300 else None,
        "siblingsOmitted": int(headers.get("circlet-siblings-omitted", 0)),
        "body": response.content,
    }


def siblings_of(state: State) -> list[State]:
    return [] if state["status"] == 404 else state.get("siblings") or [state]


@dataclass(frozen=True)
class Codec:
    format: Format
    merge: Merge | None = None

    def __post_init__(self) -> None:
        if self.format not in ("json", "text", "bytes"):
            raise CircletError("invalid_parameter", 'The format must be "json", "text" or "bytes".')

    def encode(self, value: Any) -> tuple[str, bytes]:
        """Returns the content type and the body."""
        try:
            if self.format == "bytes":
                return "application/octet-stream", bytes(memoryview(value))
            if self.format == "text":
                return "text/plain; charset=utf-8", str.encode(value)
            text = json.dumps(value, allow_nan=False, ensure_ascii=False, separators=(",", ":"))
            return "application/json", text.encode(errors="backslashreplace")
        except (TypeError, ValueError) as cause:
            raise CircletError("invalid_value", f"The value cannot be stored as {self.format}.") from cause

    def _decode(self, body: bytes) -> Any:
        try:
            return (
                json.loads(body)
                if self.format == "json"
                else body.decode()
                if self.format == "text"
                else body
            )
        except ValueError as cause:
            raise CircletError("invalid_value", f"The stored value is not {self.format}.") from cause

    def resolve(self, state: State) -> Entry | None:
        siblings = siblings_of(state)
        live = [each for each in siblings if not each.get("deleted")]
        if not live:
            return None
        live.sort(key=lambda each: each.get("lastModified", ""))
        bodies = [each["body"] if "body" in each else b64decode(each["valueBase64"]) for each in live]
        if self.merge and len(live) > 1:
            value = self.merge([self._decode(body) for body in bodies])
            # A forgotten `return` must not make an update overwrite the values.
            if value is None:
                raise CircletError("invalid_parameter", "The merge function returned None.")
        elif self.merge or (len(set(bodies)) == 1 and len(live) == len(siblings)):
            value = self._decode(bodies[0])
        else:
            raise CircletError("conflict", CONFLICT)
        ttls: list[Any] = [each.get("ttlSeconds") for each in live]
        headers = {META + name: text for name, text in live[-1].get("meta", {}).items()}
        headers["Content-Type"] = live[-1]["contentType"]
        return Entry(value, state.get("etag"), None if None in ttls else max(ttls), headers)
