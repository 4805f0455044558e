"""Runs workers for python.ts, which decides how each run ends. Commands and replies are lines of JSON."""

import json
import sys
from queue import SimpleQueue
from threading import Event, Lock, Thread
from typing import Any
from uuid import uuid4

from circlet import Circlet, Transaction

from jobs import DeadLetter, job, work

printing = Lock()
stops: dict[str, Event] = {}
outcomes: dict[str, SimpleQueue[str | None]] = {}


def reply(id: int, **fields: object) -> None:
    with printing:
        print(json.dumps({"id": id, **fields}), flush=True)


def fields_of(error: BaseException) -> dict[str, object]:
    return {"message": str(error), "code": getattr(error, "code", None)}


def run_worker(circlet: Circlet, command: dict[str, Any]) -> None:
    def run(*args: Any) -> None:
        name = str(uuid4())
        outcomes[name] = SimpleQueue()
        reply(command["id"], event={"run": name, "args": args})
        if error := outcomes[name].get():
            raise RuntimeError(error)

    def bury(letter: DeadLetter) -> Transaction:
        value = {"body": letter.body, "tries": letter.tries, "error": str(letter.error)}
        return circlet.transaction().create(circlet.atomic(command["dead"]), letter.id, value)

    work(
        circlet.atomic(command["bucket"]),
        run,
        stops[command["worker"]],
        concurrency=command["concurrency"],
        lease=command["leaseMs"] / 1000,
        delays=[ms / 1000 for ms in command["delaysMs"]],
        on_give_up=bury if "dead" in command else None,
        on_error=lambda error: reply(command["id"], event={"reported": fields_of(error)}),
    )


def perform(command: dict[str, Any]) -> None:
    try:
        with Circlet(command["url"]) as circlet:
            if command["op"] == "work":
                run_worker(circlet, command)
            else:
                circlet.atomic(command["bucket"]).set(command["key"], job(command["body"], command["delay"]))
        reply(command["id"])
    except Exception as error:
        reply(command["id"], error=fields_of(error))


for line in sys.stdin:
    command = json.loads(line)
    if command["op"] == "stop":
        stops[command["worker"]].set()
    elif command["op"] == "end":
        outcomes[command["run"]].put(command.get("error"))
    else:
        if command["op"] == "work":
            stops[command["worker"]] = Event()
        Thread(target=perform, args=(command,), daemon=True).start()
