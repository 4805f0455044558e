"""Runs the calls of python.ts concurrently. Calls and replies are lines of JSON."""

import json
import sys
from functools import cache
from threading import Lock, Thread
from typing import Any

from circlet import Circlet

from logins import assign_login
from orders import place_order

printing = Lock()


@cache
def client(url: str) -> Circlet:
    return Circlet(url)


def perform(id: int, url: str, method: str, args: list[Any]) -> None:
    recipe = assign_login if method == "assign" else place_order
    try:
        reply: dict[str, object] = {"id": id, "result": recipe(client(url), *args)}
    except Exception as error:
        reply = {"id": id, "error": {"message": str(error)}}
    with printing:
        print(json.dumps(reply), flush=True)


for line in sys.stdin:
    Thread(target=perform, kwargs=json.loads(line), daemon=True).start()
