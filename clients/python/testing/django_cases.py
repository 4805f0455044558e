"""What Django's own tests leave out: races, failures, servers, and faults that other backends have had."""

import asyncio
import os
import socket
from base64 import urlsafe_b64decode
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from decimal import Decimal
from http import HTTPStatus
from multiprocessing import get_context
from typing import Any
from unittest.mock import patch
from uuid import uuid4

import django
import httpx
import pytest
from django.conf import settings
from django.contrib.sessions.backends.base import UpdateError
from django.core.asgi import get_asgi_application
from django.core.cache import cache
from django.core.exceptions import ImproperlyConfigured
from django.http import HttpResponse
from django.test import Client, override_settings
from django.urls import path
from test_calls import requests

from circlet import Circlet, CircletError, UnavailableError
from circlet.django import CircletCache, SessionStore

settings.configure(
    ALLOWED_HOSTS=["testserver"],
    MIDDLEWARE=["django.contrib.sessions.middleware.SessionMiddleware"],
    ROOT_URLCONF=__name__,
    SECRET_KEY="only for tests",
    SESSION_ENGINE="circlet.django",
)
django.setup()
circlet = Circlet()


async def count_visits(request: Any) -> Any:
    visits = await request.session.aget("visits", 0) + 1
    await request.session.aset("visits", visits)
    return HttpResponse(str(visits))


urlpatterns = [path("", count_visits)]


def using(**params: Any) -> Any:
    return override_settings(CACHES={"default": {"BACKEND": "circlet.django.CircletCache", **params}})


@pytest.fixture(autouse=True)
def bucket() -> Iterator[str]:
    name = uuid4().hex
    with using(OPTIONS={"bucket": name}):
        yield name


@pytest.fixture
def stall() -> Iterator[Any]:
    """Settings with a coordinator that accepts connections and never responds."""
    with socket.create_server(("127.0.0.1", 0)) as server:
        yield using(LOCATION=[f"http://127.0.0.1:{server.getsockname()[1]}"], OPTIONS={"deadline": 0.1})


def only_ttl(bucket: str) -> int | None:
    [(_, entry)] = circlet.atomic(bucket, format="bytes").entries()
    return entry.ttl


@pytest.mark.parametrize("value", [True, HTTPStatus.OK, 0, -1, 1.0, "1", b"1", b"", b"z", 2**70, None])
def test_a_value_keeps_its_type(value: Any) -> None:
    cache.set("k", value)
    assert repr(cache.get("k", "missing")) == repr(value)


def test_a_large_page_fits_and_a_value_that_does_not_fit_raises() -> None:
    page = "".join(f"<tr><td>{row}</td></tr>" for row in range(50_000))
    cache.set("k", page)
    assert cache.get("k") == page
    with pytest.raises(CircletError, match="too_large"):
        cache.set("k", os.urandom(600_000))


@pytest.mark.filterwarnings("ignore:Cache key")
def test_any_text_is_a_key_of_its_own() -> None:
    keys = ["", "..", "a/b", "a%2Fb", "\0", "\ud800", "清" * 2000, "清" * 2001]
    values = {key: at for at, key in enumerate(keys)}
    asyncio.run(cache.aset_many(values))
    assert asyncio.run(cache.aget_many(iter(keys))) == values
    asyncio.run(cache.adelete_many(iter(keys)))
    assert cache.get_many(keys) == {}


@pytest.mark.parametrize("timeout", [None, 5000])
@pytest.mark.parametrize(("start", "delta"), [(1, 1), (1, 0.5), (2**53 - 1, 2), (2**64, 1), (Decimal(1), 1)])
def test_incr_is_exact_and_keeps_the_expiry(bucket: str, timeout: int | None, start: Any, delta: Any) -> None:
    cache.set("k", start, timeout)
    assert cache.incr("k", delta) == start + delta
    assert cache.get("k") == start + delta
    assert only_ttl(bucket) == pytest.approx(timeout, abs=100)


@pytest.mark.parametrize("timeout", [None, 5000])
def test_a_value_keeps_its_expiry_in_another_version(bucket: str, timeout: int | None) -> None:
    cache.set("k", "value", timeout)
    assert (cache.incr_version("k", 2), asyncio.run(cache.adecr_version("k", version=3))) == (3, 2)
    assert cache.get("k", version=2) == "value"
    assert only_ttl(bucket) == pytest.approx(timeout, abs=100)


def test_incr_of_an_integer_is_one_request() -> None:
    cache.set("k", 1)
    send = httpx.HTTPTransport.handle_request
    with patch.object(httpx.HTTPTransport, "handle_request", autospec=True, side_effect=send) as sent:
        cache.incr("k")
    assert sent.call_count == 1


def test_a_timeout_below_a_second_expires_and_incr_does_not_revive_the_key() -> None:
    cache.set("k", 1, 0.2)
    with pytest.raises(ValueError, match="not found"):
        for _ in range(10_000):
            cache.incr("k")
    assert "k" not in cache


def test_a_timeout_of_a_century_is_ten_years(bucket: str) -> None:
    cache.set("k", 1, 100 * 366 * 86_400)
    assert only_ttl(bucket) == pytest.approx(10 * 366 * 86_400, abs=100)


@pytest.mark.parametrize("timeout", [0, -1])
def test_with_no_time_left_set_removes_the_old_value_and_add_keeps_it(timeout: int) -> None:
    cache.set_many({"added": 1, "set": 1, "many": 1})
    assert cache.add("added", 2, timeout) is False
    cache.set("set", 2, timeout)
    cache.set_many({"many": 2}, timeout)
    assert cache.get_many(["added", "set", "many"]) == {"added": 1}


@pytest.mark.parametrize("one", [1, 1.0])
def test_one_thread_wins_add_and_no_thread_task_or_fork_loses_an_increment(one: float) -> None:
    with ThreadPoolExecutor(8) as pool:
        assert sum(pool.map(lambda _: cache.add("k", 0), range(8))) == 1
        assert sorted(pool.map(lambda _: cache.incr("k", one), range(20))) == list(range(1, 21))

    forks = [get_context("fork").Process(target=cache.incr, args=("k", one)) for _ in range(5)]
    for fork in forks:
        fork.start()

    async def in_tasks() -> None:
        await asyncio.gather(*(cache.aincr("k", one) for _ in range(10)))

    asyncio.run(in_tasks())
    for fork in forks:
        fork.join()
    assert cache.get("k") == 35


def test_clear_deletes_all_versions_of_its_own_keys_and_nothing_else(bucket: str) -> None:
    params: list[dict[str, Any]] = [{"KEY_PREFIX": each} for each in ("", "*", "a", "a:1", "a/", "ab")]
    params.insert(1, {"KEY_FUNCTION": lambda key, prefix, version: f"{key}{version}"})
    caches = [CircletCache("", {**each, "OPTIONS": {"bucket": bucket}}) for each in params]
    circlet.atomic(bucket).set(":1:k", "other data")
    for each in caches:
        each.set("k", 1)
        each.set("k", 2, version=2)
    for each in caches:
        assert each.get("k") == 1
        each.clear()
    assert list(circlet.atomic(bucket).keys()) == [":1:k"]


def test_a_timeout_is_never_a_miss(stall: Any) -> None:
    calls = [("get", "k"), ("has_key", "k"), ("get_many", ["k"]), ("add", "k", 1), ("incr", "k"), ("clear",)]
    with stall:
        for name, *args in calls:
            with pytest.raises(UnavailableError):
                getattr(cache, str(name))(*args)


def test_an_outage_logs_nobody_out(stall: Any) -> None:
    browser = Client(raise_request_exception=False)
    assert browser.get("/").content == b"1"
    with stall:
        assert browser.get("/").status_code == 500
        with pytest.raises(UnavailableError):
            SessionStore(browser.cookies["sessionid"].value).load()
    assert browser.get("/").content == b"2"


def test_a_time_limit_logs_nobody_out_but_a_session_that_cannot_be_unpickled_begins_anew() -> None:
    class TimeLimit(Exception):
        pass

    session = SessionStore()
    session["user"] = "ada"
    session.save()
    with patch.object(httpx.HTTPTransport, "handle_request", side_effect=TimeLimit), pytest.raises(TimeLimit):
        session.load()
    assert session.load() == {"user": "ada"}
    with patch("pickle.loads", side_effect=ImportError):
        assert (session.load(), session.session_key) == ({}, None)


def test_a_save_does_not_undo_a_logout_just_before_its_write() -> None:
    session = SessionStore()
    session.create()

    def log_out() -> int:
        SessionStore(session.session_key).flush()
        return 60

    with patch.object(session, "get_expiry_age", log_out), pytest.raises(UpdateError):
        session.save()
    assert not session.exists(session.session_key)


class OwnPrefix(SessionStore):
    cache_key_prefix = "shop.sessions"


@pytest.mark.parametrize("store", [SessionStore, OwnPrefix])
@pytest.mark.parametrize("params", [{}, {"KEY_FUNCTION": lambda key, prefix, version: f"{key}:{version}"}])
def test_no_call_puts_a_cookie_into_a_url_or_a_header(bucket: str, store: Any, params: Any) -> None:
    with using(OPTIONS={"bucket": bucket}, **params), requests() as seen:
        session = store()
        session["photo"] = os.urandom(500_000)
        session.save()
        session.save()
        key = session.cache_key
        assert cache.touch(key, 5000)
        assert only_ttl(bucket) == pytest.approx(5000, abs=100)
        assert cache.get_many([key, "other"]) == {key: {"photo": session["photo"]}}
        cache.delete_many(iter([key]))
        assert (cache.touch(key), cache.delete(key), cache.has_key(key)) == (False, False, False)
        cache.set_many({key: 1})
        assert (cache.add(key, 2), cache.delete(key), cache.add(key, 3)) == (False, True, True)
        cache.clear()
        assert cache.get(key) is None
    assert not [each for each in seen if session.session_key in f"{each.url} {each.headers.raw}"]


def test_the_cursor_of_clear_names_a_key_that_it_has_deleted() -> None:
    cache.set_many({f"key{at}": 1 for at in range(3)})
    with (
        patch("circlet._keys._Keys._complete_page", autospec=True, side_effect=short_page),
        requests() as seen,
    ):
        cache.clear()
    at, cursor = next(
        (at, each.url.params["cursor"]) for at, each in enumerate(seen) if b"cursor" in each.url.query
    )
    name = urlsafe_b64decode(f"{cursor}==").rstrip(b"\0")
    assert any(name in each.content for each in seen[:at])


async def short_page(keys: Any, request: Any, end: float) -> Any:
    request.query["limit"] = 2
    return (await keys._send(request, end)).json()


def test_a_get_that_fails_inside_its_batch_is_repeated_and_logs_nobody_out() -> None:
    session = SessionStore()
    session["user"] = "ada"
    session.save()
    problem = {"status": 504, "code": "timeout", "detail": "Made up."}
    results = {"results": [{"status": 504, "problem": problem}]}
    failures = [httpx.Response(200, headers={"circlet-trace-id": "1"}, json=results) for _ in range(2)]
    send = httpx.HTTPTransport.handle_request

    def fail_twice(transport: httpx.HTTPTransport, request: httpx.Request) -> httpx.Response:
        assert request.url.path == "/v1/batch"
        return failures.pop() if failures else send(transport, request)

    with patch.object(httpx.HTTPTransport, "handle_request", fail_twice):
        assert SessionStore(session.session_key)["user"] == "ada"
    assert not failures


def test_a_proxy_that_refuses_batches_gets_no_cookie_and_the_error_names_the_route() -> None:
    with (
        patch.object(httpx.HTTPTransport, "handle_request", lambda *_: httpx.Response(403)),
        requests() as seen,
        pytest.raises(CircletError, match=r"status 403.*POST /v1/batch"),
    ):
        SessionStore().create()
    assert {request.url.path for request in seen} == {"/v1/batch"}


def test_requests_under_asgi_share_a_connection(bucket: str) -> None:
    async def visit() -> list[str]:
        async with httpx.AsyncClient(transport=httpx.ASGITransport(get_asgi_application())) as browser:
            return [(await asyncio.create_task(browser.get("http://testserver/"))).text for _ in range(5)]

    unused_client = using(OPTIONS={"bucket": bucket, "deadline": 60})
    with unused_client, patch("socket.create_connection", wraps=socket.create_connection) as connect:
        assert asyncio.run(visit()) == list("12345")
    assert connect.call_count == 1


def test_an_option_of_another_backend_is_refused_by_name() -> None:
    with using(OPTIONS={"MAX_ENTRIES": 5}), pytest.raises(ImproperlyConfigured, match="MAX_ENTRIES"):
        cache.get("k")


@pytest.mark.parametrize("deadline", ["3", None, 0])
def test_a_bad_deadline_names_its_setting(deadline: object) -> None:
    with using(OPTIONS={"deadline": deadline}), pytest.raises(ImproperlyConfigured, match="deadline"):
        cache.get("k")
