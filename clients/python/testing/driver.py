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

from circlet import AsyncCirclet, Circlet, CircletError

IS_ASYNC = sys.argv[1:] == ["async"]
output = threading.Lock()
unlocks: dict[str, Future[None]] = {}


def reply(command: dict[str, Any], **fields: object) -> None:
    with output:
        print(json.dumps({"id": command["id"], **fields}), flush=True)


def union(lists: list[list[int]]) -> list[int]:
    return sorted({item for each in lists for item in each})


async def result(call: Any) -> Any:
    return await call if inspect.isawaitable(call) else call


async def each(items: Any) -> AsyncIterator[Any]:
    if IS_ASYNC:
        async for item in items:
            yield item
    else:
        for item in items:
            yield item


async def perform(client: Any, command: dict[str, Any]) -> Any:
    name, key, value = command["bucket"], command["key"], command.get("value")
    merge = union if command.get("merge") else None
    keys = client.atomic(name) if command.get("atomic") else client.bucket(name, merge=merge)
    options = {option: command[option] for option in ("ttl", "deadline", "max", "wait") if option in command}
    match command["op"]:
        case "get" | "delete" | "touch" as call:
            return getattr(keys, call)(key, **options)
        case "set" | "increment" as call:
            return getattr(keys, call)(key, value, **options)
        case "ttl":
            return (await result(keys.get_entry(key))).ttl
        case "add":
            return keys.update(key, lambda old: union([old, command["value"]]), [], **options)
        case "rewrite":
            await result(keys.update(key, lambda old: old, ttl="keep"))
        case "swap":
            return keys.compare_and_set(key, await result(keys.get_entry(key)), value, **options)
        case "remove":
            return keys.compare_and_delete(key, await result(keys.get_entry(key)))
        case "keys" | "items" as call:
            return [item async for item in each(getattr(keys, call)(**command.get("range", {}), **options))]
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
                manager = keys.lock(key, on_lost=lambda: reply(command, event="lost"), **options)
                reply(command, event=str((await result(enter(manager))).token))
                await asyncio.wrap_future(unlock)
        case "turn":
            async with AsyncExitStack() as stack:
                enter = stack.enter_async_context if IS_ASYNC else stack.enter_context
                return str((await result(enter(keys.lock(key, **options)))).token)
        case "unlock":
            unlocks[command["client"]].set_result(None)
        case "close":
            return client.aclose() if IS_ASYNC else client.close()


async def respond(client: Any, command: dict[str, Any]) -> None:
    try:
        reply(command, result=await result(await perform(client, command)))
    except CircletError as error:
        reply(command, error={"code": error.code, "unknown": error.outcome_unknown, "message": str(error)})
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
