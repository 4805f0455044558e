"""A web worker on whichever release of the client it imports. It takes requests as lines of JSON.

Its argument is the file of a database, which all workers share.
"""

import json
import logging
import sys
from importlib import import_module
from typing import Any

import django
from django.conf import settings
from django.contrib.sessions.backends.base import UpdateError
from django.core.management import call_command
from django.test import override_settings

settings.configure(
    DATABASES={"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": sys.argv[1]}},
    INSTALLED_APPS=["django.contrib.sessions"],
    SECRET_KEY="only for tests",
)
django.setup()
logging.getLogger("circlet").setLevel(logging.ERROR)
loaded: dict[str, Any] = {}


def serve(op: str, engine: str, cookie: str | None = None, user: str | None = None) -> Any:
    session = import_module(engine).SessionStore(cookie)
    match op:
        case "migrate":
            return call_command("migrate", verbosity=0)
        case "read":
            loaded[str(cookie)] = session
            return session.get("user")
        case "save":
            session["user"] = user
            session.save()
        case "saveLoaded":
            try:
                loaded[str(cookie)].save()
            except UpdateError:
                return "refused"
        case "cycle":
            session.cycle_key()
        case "logOut":
            session.flush()
    return session.session_key


for line in sys.stdin:
    command = json.loads(line)
    reply = {"id": command.pop("id")}
    cache = {"BACKEND": "circlet.django.CircletCache", "LOCATION": command.pop("url")}
    try:
        with override_settings(CACHES={"default": cache}):
            reply["result"] = serve(**command)
    except Exception as error:
        reply["error"] = {"message": repr(error)}
    print(json.dumps(reply), flush=True)
