"""Turns the request for one key into an operation of a batch.

The coordinator makes the same read or write of either form, so each can be the retry of the other.
"""

import re
from base64 import b64encode
from collections.abc import Mapping

OPERATIONS = {"GET": "get", "PUT": "put", "DELETE": "delete", "POST": "touch"}
FIELDS = {
    "Circlet-Context": ("context", str),
    "Circlet-Sequence": ("sequence", int),
    "Content-Type": ("contentType", str),
    "Idempotency-Key": ("idempotencyKey", str),
    "If-Match": ("ifMatch", str),
    "If-None-Match": ("ifNoneMatch", str),
}
TTL = re.compile(r"(keep, ?)?([0-9]{1,10})")


def operation_of(method: str, headers: Mapping[str, str], body: bytes) -> dict[str, object]:
    """Leaves the key to the caller. It fails on a header that an operation cannot carry."""
    operation: dict[str, object] = {"op": OPERATIONS[method]}
    # The If-None-Match of a get only spares the download.
    for header, text in headers.items() if method != "GET" else ():
        if header == "Circlet-TTL":
            operation |= _ttl_fields(text)
        elif header != "Circlet-Retry":
            field, convert = FIELDS[header]
            operation[field] = convert(text)
    if method == "PUT":
        operation["valueBase64"] = b64encode(body).decode()
    return operation


def _ttl_fields(header: str) -> dict[str, object]:
    if header == "keep":
        return {"keepTtl": True}
    match = TTL.fullmatch(header)
    if not match:
        return {"ttlSeconds": header}  # The coordinator refuses it, as it would the header.
    return {"ttlSeconds": int(match[2])} | ({"keepTtl": True} if match[1] else {})
