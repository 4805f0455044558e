"""The blocking client, which runs the calls of the asynchronous one over `BlockingIO`."""

from collections.abc import AsyncGenerator, Awaitable, Callable, Generator, Sequence
from contextlib import AbstractAsyncContextManager, AbstractContextManager, ContextDecorator
from functools import wraps
from typing import Any, Concatenate, Generic, ParamSpec, Self, TypeVar, Unpack

from ._client import AsyncAtomic, AsyncBucket, AsyncCirclet, _Keys
from ._http import Options
from ._io import run
from ._values import Format, Merge

P = ParamSpec("P")
T = TypeVar("T")
Method = Callable[Concatenate[Any, P], T]


def _call(method: Method[P, Awaitable[T]]) -> Method[P, T]:
    @wraps(method)
    def call(self: Any, /, *args: P.args, **kwargs: P.kwargs) -> T:
        return run(method(self._inner, *args, **kwargs))

    return call


def _iterate(method: Method[P, AsyncGenerator[T, None]]) -> Method[P, Generator[T, None, None]]:
    @wraps(method)
    def iterate(self: Any, /, *args: P.args, **kwargs: P.kwargs) -> Generator[T, None, None]:
        items = method(self._inner, *args, **kwargs)
        try:
            while True:
                yield run(anext(items))
        except StopAsyncIteration:
            return
        finally:
            run(items.aclose())

    return iterate


class _Block(ContextDecorator, Generic[T]):
    def __init__(self, inner: AbstractAsyncContextManager[T]) -> None:
        self._inner = inner

    def __enter__(self) -> T:
        return run(self._inner.__aenter__())

    def __exit__(self, *failure: Any) -> None:
        run(self._inner.__aexit__(*failure))


def _enter(method: Method[P, AbstractAsyncContextManager[T]]) -> Method[P, AbstractContextManager[T]]:
    @wraps(method)
    def enter(self: Any, /, *args: P.args, **kwargs: P.kwargs) -> AbstractContextManager[T]:
        return _Block(method(self._inner, *args, **kwargs))

    return enter


class _BlockingKeys:
    def __init__(self, inner: _Keys) -> None:
        self._inner = inner

    get = _call(_Keys.get)
    get_entry = _call(_Keys.get_entry)
    get_many = _call(_Keys.get_many)
    touch = _call(_Keys.touch)
    keys = _iterate(_Keys.keys)
    items = _iterate(_Keys.items)
    watch = _iterate(_Keys.watch)


class Bucket(_BlockingKeys):
    """Ordinary keys, which keep concurrent writes as siblings."""

    set = _call(AsyncBucket.set)
    update = _call(AsyncBucket.update)
    delete = _call(AsyncBucket.delete)


class Atomic(_BlockingKeys):
    """Atomic keys, which have one value and need a majority of their owners."""

    set = _call(AsyncAtomic.set)
    update = _call(AsyncAtomic.update)
    delete = _call(AsyncAtomic.delete)
    put_if = _call(AsyncAtomic.put_if)
    compare_and_set = _call(AsyncAtomic.compare_and_set)
    compare_and_delete = _call(AsyncAtomic.compare_and_delete)
    increment = _call(AsyncAtomic.increment)
    patch = _call(AsyncAtomic.patch)
    lock = _enter(AsyncAtomic.lock)


class Circlet:
    """A blocking client. Threads and forked processes may share it."""

    def __init__(self, url: str | Sequence[str] | None = None, **options: Unpack[Options]) -> None:
        self._inner = AsyncCirclet(url, **options)
        self._inner._http.blocking = True

    def bucket(self, name: str, *, merge: Merge | None = None, format: Format = "json") -> Bucket:
        """Returns a bucket's ordinary keys. `merge` combines concurrent values, given oldest first."""
        return Bucket(self._inner.bucket(name, merge=merge, format=format))

    def atomic(self, name: str, *, format: Format = "json") -> Atomic:
        """Returns a bucket's atomic keys."""
        return Atomic(self._inner.atomic(name, format=format))

    close = _call(AsyncCirclet.aclose)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()
