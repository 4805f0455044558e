"""Sends renewals with `http.client`, because with httpx a thousand locks would keep half a core busy."""

import ssl
from contextlib import ExitStack, suppress
from functools import lru_cache
from http.client import HTTPConnection, HTTPSConnection

import httpx

_parse = lru_cache(httpx.URL)


class RenewalPool:
    def __init__(self, tls: ssl.SSLContext) -> None:
        self._tls = tls
        self._idle: dict[str, list[HTTPConnection]] = {}

    def put(self, url: str, target: str, headers: dict[str, str], seconds: float) -> bool:
        """Returns whether a coordinator responded with 200."""
        idle = self._idle.setdefault(url, [])
        try:
            connection = idle.pop()
            connection.sock.settimeout(seconds)
        except IndexError:
            connection = self._connect(_parse(url), seconds)
        with ExitStack() as unless_reused:
            unless_reused.callback(connection.close)
            connection.request("PUT", _parse(url).raw_path.decode().rstrip("/") + target, headers=headers)
            response = connection.getresponse()
            response.read()
            is_renewed = response.status == 200 and "circlet-trace-id" in response.headers
            if is_renewed and connection.sock:
                unless_reused.pop_all()
                idle.append(connection)
        return is_renewed

    def close(self) -> None:
        for idle in list(self._idle.values()):
            with suppress(IndexError):
                while True:
                    idle.pop().close()

    def _connect(self, url: httpx.URL, seconds: float) -> HTTPConnection:
        if url.scheme == "https":
            return HTTPSConnection(url.netloc.decode(), timeout=seconds, context=self._tls)
        return HTTPConnection(url.netloc.decode(), timeout=seconds)
