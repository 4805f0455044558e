"""Carries out the commands of clients/testing/driver.ts with the blocking client, or with `async`."""

import asyncio
import inspect
import json
import sys
import threading
from collections.abc import AsyncIterator
from concurrent.futures import Future
from contextlib import AsyncExitStack
from typing import Any

from circlet import (
    ABSENT,
    EXISTS,
    UNCHANGED,
    AsyncAttempt,
    AsyncCirclet,
    Attempt,
    Circlet,
    CircletError,
    Codec,
    Holder,
    Lock,
    Revision,
)
from circlet._io import run

IS_ASYNC = sys.argv[1:] == ["async"]
output = threading.Lock()
locks: dict[str, Lock] = {}
unlocks: dict[str, Future[None]] = {}


def reply(command: dict[str, Any], **fields: object) -> None:
    with output:
        print(json.dumps({"id": command["id"], **fields}), flush=True)


def union(lists: list[list[int]]) -> list[int]:
    return sorted({item for each in lists for item in each})


def codec_of(command: dict[str, Any]) -> Codec[Any] | None:
    return Codec(dict, lambda fields: {"name": fields["name"]}) if command.get("schema") else None


async def result(call: Any) -> Any:
    return await call if inspect.isawaitable(call) else call


async def each(items: Any) -> AsyncIterator[Any]:
    if IS_ASYNC:
        async for item in items:
            yield item
    else:
        for item in items:
            yield item


def holder_of(holder: Holder | None) -> list[str]:
    return [str(holder.token), holder.value] if holder else []


def version_of(entry: Any) -> dict[str, Any]:
    expiry = round(entry.expires_at.timestamp() * 1000) if entry.expires_at else 0
    return {"etag": entry.etag, "revision": str(entry.revision or 0), "expiresAt": expiry}


def entry_of(entry: Any) -> Any:
    return entry and version_of(entry) | {
        "value": entry.value,
        "contentType": entry.content_type,
        "meta": entry.meta,
    }


def options_of(command: dict[str, Any]) -> dict[str, Any]:
    names = {name: name for name in ("ttl", "deadline", "max", "wait", "meta", "cursor")}
    names |= {"contentType": "content_type", "idempotencyKey": "idempotency_key"}
    options = {names[name]: given for name, given in command.items() if name in names}
    if command.get("keepTtl"):
        options["ttl"] = ("keep", command["ttl"]) if "ttl" in command else "keep"
    if text := command.get("if"):
        options["if_match"] = (
            Revision(text) if text.isdecimal() else {"exists": EXISTS, "absent": ABSENT}.get(text, text)
        )
    return options


async def add_steps(client: Any, tx: Any, command: dict[str, Any]) -> None:
    read: Any = None
    for step in command["steps"]:
        keys, key, options = (
            client.atomic(step.get("bucket", command["bucket"]), codec=codec_of(step)),
            step["key"],
            options_of(step),
        )
        value = step.get("value")
        if "copy" in step:
            value = {"whole": read, "nested": {"inner": read}, "id": {"ref": read.get("id")}}[step["copy"]]
        match step["op"]:
            case "get" if hasattr(tx, "get"):
                read = await result(tx.get(keys, key))
            case "get":
                entry = await result(keys.get_entry(key))
                tx.check(keys, key, entry)
                read = entry and entry.value
            case "patch":
                field = {"op": "set", "path": ["field"], "value": value}
                tx.patch(keys, key, [field, {"op": "increment", "path": ["n"]}], **options)
            case "check":
                tx.check(keys, key, options["if_match"])
            case "checkLock" if "if" in step:
                tx.check_lock(keys, key, int(step["if"]))
            case "checkLock":
                tx.check_lock(locks[command["client"]])
            case "delete":
                tx.delete(keys, key)
            case call:
                getattr(tx, call)(keys, key, value, **options)


async def commit(client: Any, command: dict[str, Any]) -> Any:
    tx = client.transaction()
    await add_steps(client, tx, command)
    done = await result(tx.commit(**options_of(command)))
    counter = done.counter(client.atomic(command["bucket"]), command["key"])
    return {"etag": done.etag or "", "revision": str(done.revision or 0), "counter": counter or 0}


def transfer(client: Any, keys: Any, amount: int, **options: Any) -> Any:
    def move(tx: Attempt | AsyncAttempt, a: int, b: int) -> None:
        if amount > 0:
            tx.set(keys, "a", a - amount).set(keys, "b", b + amount)
        if a < amount:
            raise CircletError("too_poor", "Too poor.")

    def work(tx: Attempt) -> list[int]:
        move(tx, *[tx.get(keys, key, 0) for key in "ab"])
        return [tx.get(keys, key, 0) for key in "ab"]

    async def async_work(tx: AsyncAttempt) -> list[int]:
        move(tx, *[await tx.get(keys, key, 0) for key in "ab"])
        return [await tx.get(keys, key, 0) for key in "ab"]

    return client.transact(async_work if IS_ASYNC else work, **options)


async def perform(client: Any, command: dict[str, Any]) -> Any:
    name, key, value = command["bucket"], command["key"], command.get("value")
    merge = union if command.get("merge") else None
    keys = (
        client.atomic(name, codec=codec_of(command))
        if command.get("atomic")
        else client.bucket(name, merge=merge, codec=codec_of(command), **command.get("quorum", {}))
    )
    options = options_of(command)
    match command["op"]:
        case "get" | "delete" | "touch" | "has" | "take" as call:
            return getattr(keys, call)(key, **options)
        case "set" | "increment" as call:
            return getattr(keys, call)(key, value, **options)
        case "ttl":
            return (await result(keys.get_entry(key))).ttl
        case "add":
            return keys.update(key, lambda old: union([old, command["value"]]), [], **options)
        case "rewrite":
            await result(keys.update(key, lambda old: old))
        case "nextId":
            await result(keys.update(key, lambda old: {"id": old["id"] + 1}))
            return str((await result(keys.get(key)))["id"])
        case "swap":
            expected = options.pop("if_match", None) or await result(keys.get_entry(key))
            return keys.compare_and_set(key, expected, value, **options)
        case "remove":
            return keys.compare_and_delete(key, options.get("if_match") or await result(keys.get_entry(key)))
        case "keys" | "items" as call:
            return [item async for item in each(getattr(keys, call)(**command.get("range", {}), **options))]
        case "readable":
            items = keys.items(
                **command.get("range", {}),
                on_error=lambda error: reply(command, event=[error.key, error.code]),
            )
            return [key async for key, _ in each(items)]
        case "watch":
            changes = keys.watch(
                **command.get("range", {}), on_status=lambda now: reply(command, current=now)
            )
            async for change in each(changes):
                reply(command, event=[change.type, change.key, change.value])
        case "lock":
            unlock = unlocks[command["client"]] = Future()
            async with AsyncExitStack() as stack:
                enter: Any = stack.enter_async_context if IS_ASYNC else stack.enter_context
                manager = keys.lock(
                    key, value=value or "", on_lost=lambda: reply(command, event="lost"), **options
                )
                lock = locks[command["client"]] = await result(enter(manager))
                reply(command, event=str(lock.token))
                await asyncio.wrap_future(unlock)
        case "turn":
            async with AsyncExitStack() as stack:
                enter = stack.enter_async_context if IS_ASYNC else stack.enter_context
                return str((await result(enter(keys.lock(key, **options)))).token)
        case "unlock":
            unlocks[command["client"]].set_result(None)
        case "entry":
            return entry_of(await result(keys.get_entry(key)))
        case "entries":
            return [entry_of(entry) async for _, entry in each(keys.entries())]
        case "folders":
            return [item async for item in each(keys.keys(**command.get("range", {}), delimiter="/"))]
        case "getMany":
            return keys.get_many(command["keys"])
        case "setMany":
            return keys.set_many(dict.fromkeys(command["keys"], value), **options)
        case "deleteMany":
            return keys.delete_many(command["keys"])
        case "deleteAll":
            return keys.delete_all(**command.get("range", {}), **options)
        case "keep":
            return keys.update(key, lambda _: UNCHANGED)
        case "put":
            return version_of(await result(keys.put(key, value)))
        case "patch":
            return version_of(
                await result(keys.patch(key, [{"op": "set", "path": ["field"], "value": value}], **options))
            )
        case "request":
            given = {"headers": {"content-type": "application/json"}, "body": (value or "").encode()}
            response = await result(client.request(command["method"], command["path"], **given))
            return [response.status, response.body.decode()]
        case "follow":
            async for change in each(
                keys.watch(on_cursor=lambda now: reply(command, event=now or ""), **options)
            ):
                reply(command, event=entry_of(change.entry) | {"etag": change.etag})
        case "holder":
            return holder_of(await result(keys.holder(key)))
        case "watchHolder":
            async for holder in each(keys.watch_holder(key)):
                reply(command, event=holder_of(holder))
        case "setLockValue":
            lock = locks[command["client"]]
            return (lock.aset_value if IS_ASYNC else lock.set_value)(command["value"])
        case "commit":
            return commit(client, command)
        case "transact" if IS_ASYNC:
            return client.transact(lambda tx: add_steps(client, tx, command), **options)
        case "transact":
            return client.transact(lambda tx: run(add_steps(client, tx, command)), **options)
        case "snapshot":
            return list(map(entry_of, await result(client.snapshot((keys, key) for key in command["keys"]))))
        case "transfer":
            return transfer(client, keys, command["value"], **options)
        case "close":
            return client.aclose() if IS_ASYNC else client.close()


async def respond(client: Any, command: dict[str, Any]) -> None:
    try:
        reply(command, result=await result(await perform(client, command)))
    except CircletError as error:
        reply(
            command,
            error={
                "code": error.code,
                "unknown": error.outcome_unknown,
                "message": str(error),
                "key": error.key,
                "holder": holder_of(getattr(error, "holder", None)),
            },
        )
    except Exception as error:
        reply(command, error={"message": repr(error)})


loop = asyncio.new_event_loop()
threading.Thread(target=loop.run_forever, daemon=True).start()
clients: dict[str, Any] = {}
tasks = []
for command in map(json.loads, sys.stdin):
    if command["client"] not in clients:
        connect = AsyncCirclet if IS_ASYNC else Circlet
        clients[command["client"]] = connect(
            command["urls"], token=command["token"], ca_file=command.get("ca")
        )
    work = respond(clients[command["client"]], command)
    if IS_ASYNC:
        tasks.append(asyncio.run_coroutine_threadsafe(work, loop))
    else:
        threading.Thread(target=asyncio.run, args=(work,), daemon=True).start()
