"""Fits Schemathesis to the rules that the OpenAPI document states only in prose, and guards against the
faults of Schemathesis itself."""

import base64
import os
import re
import threading
from urllib.parse import unquote

import schemathesis

NUMBERS_MAX = {"Circlet-TTL": 316_224_000, "Circlet-Sequence": 2**48 - 1}
OTHER_SPELLINGS = ("", "0", "1", "false", "true")
PATCH_DEPTH_MAX = 8
VALUE_PATHS = ("/v1/kv/{bucket}/{key}", "/v1/atomic/{bucket}/{key}")
WAIT_SECONDS_MAX = 60


def end_run(crash):
    """Schemathesis would skip a crashed worker's remaining operations, and report their phase as passed."""
    threading.__excepthook__(crash)
    os._exit(2)


threading.excepthook = end_run


@schemathesis.hook
def before_call(context, case, kwargs):
    # A valid wait would hold a worker for up to a minute. An invalid one must still be refused.
    wait = str((case.query or {}).get("wait", "")).strip("[]'")
    if re.fullmatch("[0-9]{1,2}", wait) and int(wait) <= WAIT_SECONDS_MAX:
        case.query["wait"] = 0
    if case.meta is not None and case.meta.generation.mode.is_positive:
        make_valid(case)
    elif case.meta is not None:
        keep_invalid(case)


@schemathesis.hook
def after_call(context, case, response):
    # A value is any bytes under any type, but Schemathesis would parse one whose type is JSON or YAML.
    if response.status_code == 200 and case.path in VALUE_PATHS and case.method != "PATCH":
        response.headers["content-type"] = ["application/octet-stream"]


def keep_invalid(case):
    """The document names one spelling of each value. The server takes others too, so they are not invalid."""
    for name, value in (case.query or {}).items():
        if str(value).strip("[]'").lower() in OTHER_SPELLINGS:
            case.query[name] = "\0"
    for name in (
        "Circlet-Idempotency-TTL",
        "Circlet-Retry",
        "Circlet-TTL",
        "Idempotency-Key",
        "If-None-Match",
    ):
        if str((case.headers or {}).get(name)).strip().lower() in OTHER_SPELLINGS:
            case.headers[name] = "not valid"
    keep_null_lists_invalid(case.body)


def keep_null_lists_invalid(body):
    operations = body.get("operations") if isinstance(body, dict) else None
    for operation in operations if isinstance(operations, list) else []:
        keep_null_lists_invalid(operation)
        for name in ("path", "values"):
            if isinstance(operation, dict) and operation.get(name, []) is None:
                operation[name] = "invalid"


def make_valid(case):
    """Without this, most requests that are valid by the schema would get a 400 and never reach a replica."""
    headers = case.headers
    # The coverage phase sends "0" for these, although their patterns forbid it.
    for name in ("If-Match", "If-None-Match"):
        if headers.get(name) == "0":
            headers[name] = "*"
    # Only the server can make these.
    headers.pop("Circlet-Context", None)
    case.query.pop("cursor", None)
    # The schema limits the characters of a name, and the server its bytes.
    for names in (case.path_parameters, case.query):
        for name in names.keys() & {"bucket", "key", "prefix", "start", "end", "delimiter"}:
            text = unquote(names[name])
            if not text.isascii() and len(text.encode()) > 127:
                names[name] = "shorter"
    # Schemathesis writes a space as "+", which the server takes for one only beside `form=1`.
    if any(" " in str(value) for value in case.query.values()):
        case.query["form"] = "1"
    if "start" in case.query and "end" in case.query:
        case.query["start"], case.query["end"] = sorted([case.query["start"], case.query["end"]])
    if case.query.get("atomic") == "1" and len(case.path_parameters["bucket"]) > 127:
        case.path_parameters["bucket"] = "shorter"
    for name, most in NUMBERS_MAX.items():
        if name in headers:
            headers[name] = re.sub(
                "[0-9]+", lambda number, most=most: str(min(int(number[0]), most)), str(headers[name])
            )
    # A receipt and a lease have narrower bounds than their syntax.
    if "Circlet-Idempotency-TTL" in headers:
        headers["Circlet-Idempotency-TTL"] = "10"
    # A reservation needs a name by which to resume it.
    if "Idempotency-Key" not in headers:
        headers.pop("Circlet-Reserve", None)
    if case.path.startswith("/v1/locks/") and "Circlet-TTL" in headers:
        headers["Circlet-TTL"] = "1"
    # No pattern says that escapes must form UTF-8, or that a revision is below 2^64.
    if "Circlet-Lock-Value" in headers:
        headers["Circlet-Lock-Value"] = re.sub("[^!-$&-~]", "", str(headers["Circlet-Lock-Value"]))[:3000]
    if str(headers.get("If-Match")).startswith("revision="):
        headers["If-Match"] = headers["If-Match"][: len("revision=") + 19]
    if "lease" in case.query:
        case.query["lease"] = case.query["lease"].split("-")[0] + "-1"
    # A release needs a lease or the acquisition's Idempotency-Key, and the document calls each optional.
    if case.path.startswith("/v1/locks/") and case.method == "DELETE" and "lease" not in case.query:
        headers.setdefault("Idempotency-Key", "acquisition")
    if "If-Match" in headers and case.method not in ("GET", "HEAD"):
        headers.pop("If-None-Match", None)
    # A write of an ordinary key needs a context for a condition, and a delete also for an Idempotency-Key.
    if case.path.startswith("/v1/kv/") and case.method in ("PUT", "DELETE"):
        headers.pop("If-Match", None)
        if case.method == "DELETE":
            headers.pop("Idempotency-Key", None)
    # A deleted value cannot be returned to a retry, so the server refuses an Idempotency-Key here.
    if (
        case.path.startswith("/v1/atomic/")
        and case.method == "DELETE"
        and case.query.get("returnvalue") == "1"
    ):
        headers.pop("Idempotency-Key", None)
    if "Idempotency-Key" not in headers:
        headers.pop("Circlet-Sequence", None)
        headers.pop("Circlet-Retry", None)
        headers.pop("Circlet-Idempotency-TTL", None)
    # The cluster has no reconciler modules.
    if case.path == "/v1/buckets/{bucket}" and case.method in ("PUT", "PATCH") and "reconcile" in case.body:
        case.body["reconcile"] = "lww"
    if case.path.startswith("/v1/atomic/") and case.method == "PATCH":
        make_operations_valid(case.body["operations"])
    if case.path == "/v1/snapshot":
        make_names_valid(case.body["keys"])
    if case.path == "/v1/transaction":
        make_names_valid(case.body["operations"])
        for operation in case.body["operations"]:
            make_step_valid(operation)


def make_names_valid(items):
    """Names are limited in bytes, have no NUL, are no dot segments, and differ from each other."""
    for index, item in enumerate(items):
        for name in ("bucket", "key"):
            item[name] = f"{index}-" + item[name].replace("\0", "").encode(errors="ignore").decode()[:30]


def make_step_valid(operation):
    conditions = sorted(name for name in operation if name.startswith("if"))
    for name in conditions[1:]:
        del operation[name]
    for name in operation.keys() & {"ifRevision", "ifLockToken"}:
        operation[name] = operation[name][:19]
    if operation["op"] == "check" and not conditions:
        operation["ifNoneMatch"] = "*"
    if operation["op"] == "patch":
        make_operations_valid(operation["operations"])
    if operation["op"] == "put":
        text = operation.pop("valueBase64", "")
        if "value" not in operation:
            operation["valueBase64"] = base64.b64encode(text.encode(errors="ignore")).decode()
        # Both must be valid as headers.
        for name, valid in (("contentType", "text/plain"), ("meta", {"name": "text"})):
            if operation.get(name):
                operation[name] = valid


def make_operations_valid(operations):
    for operation in operations:
        if "min" in operation and "max" in operation:
            operation["min"], operation["max"] = sorted([operation["min"], operation["max"]])
        if (
            operation["op"] == "set"
            and len(operation["path"]) + depth_of(operation["value"]) > PATCH_DEPTH_MAX
        ):
            operation["value"] = None


def depth_of(value):
    if isinstance(value, dict):
        value = list(value.values())
    return 1 + max(map(depth_of, value), default=0) if isinstance(value, list) else 0
