"""Sends a request within the client's limits, and numbers it if it is a write."""

import json
import re
from collections.abc import Iterable
from contextlib import nullcontext

import httpx

from ._errors import CircletError
from ._http import Http, Request
from ._process import process

REQUESTS_MAX = 64
WRITERS_MAX = 8  # Each takes one of an atomic key's receipts.


def operations_request(method: str, path: str, operations: Iterable[object]) -> Request:
    try:
        body = json.dumps({"operations": list(operations)}).encode()
    except (TypeError, ValueError) as cause:
        raise CircletError("invalid_value", "The operations must be a list of JSON objects.") from cause
    return Request(method, path, {}, {"Content-Type": "application/json"}, body)


async def send(http: Http, request: Request, end: float) -> httpx.Response:
    async with http.io.gate("", REQUESTS_MAX, end):
        return await http.send(request, end, persists=True)


async def write(
    http: Http, request: Request, path: str, end: float, idempotency_key: str | None
) -> httpx.Response:
    """Numbers the request as a write of the key with this path."""
    async with http.io.gate(path, WRITERS_MAX, end):
        with process().writer(path) if idempotency_key is None else _named(idempotency_key) as identity:
            request.headers |= identity
            response = await send(http, request, end)
    log_warning(http, response.headers.get("circlet-warning", ""), path)
    return response


def log_warning(http: Http, warning: str, path: str) -> None:
    if "bucket_ttl" in warning:
        http.warn(f"A value in bucket {path.split('/')[3]} may lack the bucket's TTL.")


def _named(idempotency_key: str) -> nullcontext[dict[str, str]]:
    if not (isinstance(idempotency_key, str) and re.fullmatch("[!-~]{1,128}", idempotency_key)):
        raise CircletError(
            "invalid_parameter", "An idempotency key is a string of 1 to 128 visible ASCII characters."
        )
    # Even the first attempt may be a retry, of a call in another process.
    return nullcontext({"Idempotency-Key": idempotency_key, "Circlet-Retry": "true"})
