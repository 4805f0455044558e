"""Runs the calls of python.ts concurrently. Calls and replies are lines of JSON."""

import json
import sys
from functools import cache
from threading import Lock, Thread
from typing import Any

from circlet import Circlet

from logins import Logins
from orders import Orders

printing = Lock()


@cache
def client(url: str) -> Circlet:
    return Circlet(url)


def perform(id: int, url: str, method: str, args: list[Any], patience: float = 60_000) -> None:
    recipe = Logins(client(url)) if hasattr(Logins, method) else Orders(client(url), patience)
    try:
        reply = {"id": id, "result": getattr(recipe, method)(*args)}
    except Exception as error:
        reply = {"id": id, "error": {"message": str(error)}}
    with printing:
        print(json.dumps(reply), flush=True)


for line in sys.stdin:
    Thread(target=perform, kwargs=json.loads(line), daemon=True).start()
