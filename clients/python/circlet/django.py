"""Django's cache and sessions on atomic keys. No other module of the package imports Django."""

import atexit
import math
import pickle
import re
import zlib
from collections.abc import Iterable, Mapping
from hashlib import sha256
from typing import Any
from urllib.parse import quote

from asgiref.sync import sync_to_async
from django.contrib.sessions.backends import cache as cache_sessions
from django.contrib.sessions.backends.base import UpdateError
from django.core.cache.backends.base import DEFAULT_TIMEOUT, BaseCache, default_key_func
from django.core.exceptions import ImproperlyConfigured

from . import EXISTS, Atomic, Circlet, CircletError
from ._atomic import SecretKeys
from ._http import Options
from ._values import Values

__all__ = ["CircletCache", "SessionStore"]

COUNTER_MAX = 2**53 - 1  # The cluster adds integers up to this size.
TTL_SECONDS_MAX = 10 * 366 * 86_400
NAME_BYTES_MAX = 320  # Three names and their separators fit into a key.
UNCOMPRESSED_BYTES_MAX = 16_384
COMPRESSED = b"z"
# An engine can have its own prefix, so this also knows a session by its cookie. A hexadecimal hash is none.
SESSION = re.compile(r"^django\.contrib\.sessions\.|(?![0-9a-f]{32}$)[0-9a-z]{32}$")

# Django creates a backend for each thread, and under ASGI for each request. They share their connections.
_clients: dict[object, Circlet] = {}


def _client(urls: str, options: dict[str, Any]) -> Circlet:
    settings = (urls, frozenset(options.items()))
    return _clients.get(settings) or _clients.setdefault(settings, Circlet(urls or None, **options))


@atexit.register
def _close_clients() -> None:
    for client in list(_clients.values()):
        client.close()


def _name(text: object) -> str:
    """Returns a part of a key, without "/" or "@". Different texts get different names."""
    name = quote(str(text), safe=":", errors="surrogatepass")
    return name if len(name) <= NAME_BYTES_MAX else f"#{sha256(name.encode()).hexdigest()}"


def _is_counter(value: object) -> bool:
    # A subclass, such as bool or an IntEnum, would come back as a plain int.
    return type(value) is int and abs(value) <= COUNTER_MAX


def _encode(value: object) -> bytes:
    if _is_counter(value):
        return str(value).encode()
    # With a fixed protocol, processes on different versions of Python can read each other's values.
    body = pickle.dumps(value, protocol=5)
    return body if len(body) <= UNCOMPRESSED_BYTES_MAX else COMPRESSED + zlib.compress(body, level=1)


def _decode(body: bytes) -> Any:
    if body.startswith(COMPRESSED):
        body = zlib.decompress(body.removeprefix(COMPRESSED))
    return pickle.loads(body) if body.startswith(pickle.PROTO) else int(body)


class CircletCache(BaseCache):
    """A backend for the setting CACHES. A call that fails raises `CircletError`, and is never a miss."""

    def __init__(self, location: str | Iterable[str] | None, params: dict[str, Any]) -> None:
        super().__init__(params)
        options = dict(params.get("OPTIONS", {}))
        known = {"bucket", *Options.__optional_keys__}
        if not known.issuperset(options):
            raise ImproperlyConfigured(
                f"CircletCache takes the OPTIONS {sorted(known)}, not {sorted(options.keys() - known)}."
            )
        deadline = options.get("deadline")
        if "deadline" in options and not (isinstance(deadline, int | float) and deadline > 0):
            raise ImproperlyConfigured(f"CircletCache needs a deadline in seconds above 0, not {deadline!r}.")
        bucket = options.pop("bucket", "django")
        urls = location.replace(";", ",") if isinstance(location, str) else ",".join(location or [])
        client = _client(urls, options)
        self._keys: Atomic[bytes] = client.atomic(bucket, format="bytes")
        self._sessions: Atomic[bytes] = Atomic(SecretKeys(client._inner._http, bucket, Values("bytes", None)))

    def get(self, key: Any, default: Any = None, version: int | None = None) -> Any:
        body = self._read(key, version)
        return default if body is None else _decode(body)

    def has_key(self, key: Any, version: int | None = None) -> bool:
        return self._keys_for(key).has(self._key(key, version))

    def set(self, key: Any, value: Any, timeout: Any = DEFAULT_TIMEOUT, version: int | None = None) -> None:
        name, ttl = self._key(key, version), self._ttl(timeout)
        if ttl is None:
            self._keys_for(key).delete(name)
        else:
            self._keys_for(key).set(name, _encode(value), ttl=ttl)

    def add(self, key: Any, value: Any, timeout: Any = DEFAULT_TIMEOUT, version: int | None = None) -> bool:
        name, ttl = self._key(key, version), self._ttl(timeout)
        if ttl is None:
            return not self._keys_for(key).has(name)
        return self._keys_for(key).compare_and_set(name, None, _encode(value), ttl=ttl)

    def touch(self, key: Any, timeout: Any = DEFAULT_TIMEOUT, version: int | None = None) -> bool:
        name, ttl = self._key(key, version), self._ttl(timeout)
        keys = self._keys_for(key)
        return keys.delete(name) if ttl is None else keys.touch(name, ttl)

    def delete(self, key: Any, version: int | None = None) -> bool:
        return self._keys_for(key).delete(self._key(key, version))

    def incr(self, key: Any, delta: Any = 1, version: int | None = None) -> Any:
        """Adds atomically, and keeps the expiry."""
        name = self._key(key, version)
        if _is_counter(delta):
            try:
                return self._keys.increment(name, delta, if_match=EXISTS)
            except CircletError as error:
                is_refusal = error.code in ("precondition_failed", "wrong_type", "out_of_range")
                if error.outcome_unknown or not is_refusal:
                    raise

        # The key is missing, or only Python can compute the sum, as for a float.
        def add(body: bytes | None) -> bytes:
            if body is None:
                raise ValueError("Key not found.")
            return _encode(_decode(body) + delta)

        return _decode(self._keys.update(name, add))

    def incr_version(self, key: Any, delta: int = 1, version: int | None = None) -> int:
        """Keeps the expiry. Django would give the moved value the default timeout."""
        old = self.version if version is None else version
        keys = self._keys_for(key)
        entry = keys.get_entry(self._key(key, old))
        if entry is None:
            raise ValueError("Key not found.")
        keys.set(self._key(key, old + delta), entry.value, ttl=entry.ttl or 0)
        keys.delete(self._key(key, old))
        return int(old + delta)

    def get_many(self, keys: Iterable[Any], version: int | None = None) -> dict[Any, Any]:
        names = {key: self._key(key, version) for key in keys}
        bodies = self._keys_for(*names).get_many(names.values())
        return {key: _decode(bodies[name]) for key, name in names.items() if name in bodies}

    def set_many(
        self, data: Mapping[Any, Any], timeout: Any = DEFAULT_TIMEOUT, version: int | None = None
    ) -> list[Any]:
        ttl = self._ttl(timeout)
        if ttl is None:
            self.delete_many(data, version)
        else:
            bodies = {self._key(key, version): _encode(value) for key, value in data.items()}
            self._keys_for(*data).set_many(bodies, ttl=ttl)
        return []

    def delete_many(self, keys: Iterable[Any], version: int | None = None) -> None:
        given = list(keys)
        self._keys_for(*given).delete_many([self._key(key, version) for key in given])

    def clear(self) -> None:
        """Deletes this cache's keys, in all versions. Any of them may be a session."""
        self._sessions.delete_all(prefix=self._folder())

    # Django's own forms of these bypass the methods above, and send many keys one after another.

    async def aincr(self, key: Any, delta: Any = 1, version: int | None = None) -> Any:
        return await sync_to_async(self.incr)(key, delta, version)

    async def aincr_version(self, key: Any, delta: int = 1, version: int | None = None) -> Any:
        return await sync_to_async(self.incr_version)(key, delta, version)

    async def aget_many(self, keys: Iterable[Any], version: int | None = None) -> Any:
        return await sync_to_async(self.get_many)(keys, version)

    async def aset_many(
        self, data: Mapping[Any, Any], timeout: Any = DEFAULT_TIMEOUT, version: int | None = None
    ) -> Any:
        return await sync_to_async(self.set_many)(data, timeout, version)

    async def adelete_many(self, keys: Iterable[Any], version: int | None = None) -> None:
        await sync_to_async(self.delete_many)(keys, version)

    def _read(self, key: Any, version: int | None) -> bytes | None:
        return self._keys_for(key).get(self._key(key, version))

    def _replace(self, key: str, value: Any, timeout: int) -> bool:
        """Like `set`, but only if the key has a value. Returns whether it had one."""
        name, ttl = self._key(key, None), self._ttl(timeout)
        if ttl is None:
            return self._keys_for(key).delete(name)
        return self._keys_for(key).compare_and_set(name, EXISTS, _encode(value), ttl=ttl)

    def _keys_for(self, *keys: Any) -> Atomic[bytes]:
        """A session's key ends with its unsigned cookie. Whoever finds it in a log can act as the user."""
        return self._sessions if any(SESSION.search(str(key)) for key in keys) else self._keys

    def _folder(self) -> str:
        """Marks this cache's keys for `clear`. Django's keys cannot: a KEY_FUNCTION may return anything."""
        owner = _name(self.key_prefix)
        if self.key_func is not default_key_func:
            named = self.key_func if hasattr(self.key_func, "__qualname__") else type(self.key_func)
            owner += "@" + _name(f"{named.__module__}.{named.__qualname__}")
        return f"django-cache:{owner}/"

    def _key(self, key: Any, version: int | None) -> str:
        return self._folder() + _name(self.make_and_validate_key(key, version))

    def _ttl(self, timeout: Any) -> int | None:
        """Returns Circlet's TTL, in which 0 means for ever, or None if the value expires at once."""
        if timeout is DEFAULT_TIMEOUT:
            timeout = self.default_timeout
        if timeout is None:
            return 0
        seconds = float(timeout)
        return math.ceil(min(seconds, TTL_SECONDS_MAX)) if seconds > 0 else None


class SessionStore(cache_sessions.SessionStore):
    """The store of SESSION_ENGINE = "circlet.django". It keeps the same data as Django's cache engine."""

    _session_key: str | None

    def load(self) -> Any:
        """Django's engine takes any error for a missing session, so an outage would log users out."""
        if not isinstance(self._cache, CircletCache):
            return super().load()
        body = self._cache._read(self.cache_key, None)
        try:
            data = None if body is None else _decode(body)
        except Exception:
            data = None  # As in Django, a session that can no longer be unpickled begins anew.
        if data is None:
            self._session_key = None
        return {} if data is None else data

    def save(self, must_create: bool = False) -> None:
        """Django's engine reads and then writes, which undoes a logout between the two."""
        if must_create or self.session_key is None or not isinstance(self._cache, CircletCache):
            super().save(must_create)
        elif not self._cache._replace(self.cache_key, self._get_session(), self.get_expiry_age()):
            raise UpdateError

    async def aload(self) -> Any:
        return await sync_to_async(self.load)()

    async def asave(self, must_create: bool = False) -> None:
        await sync_to_async(self.save)(must_create)
