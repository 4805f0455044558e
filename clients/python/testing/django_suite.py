"""Runs Django's own tests on the cluster at CIRCLET_URL. PYTHONPATH must include Django's `tests` folder."""

import unittest

import django
from django.conf import settings
from django.test import TestCase, override_settings
from django.test.runner import DiscoverRunner

BACKEND = "circlet.django.CircletCache"
settings.configure(
    CACHES={"default": {"BACKEND": BACKEND}},
    DATABASES={"default": {"ENGINE": "django.db.backends.sqlite3"}},
    INSTALLED_APPS=["django.contrib.sessions", "cache", "sessions_tests"],
    SECRET_KEY="only for tests",
    USE_TZ=False,
)
django.setup()

# These modules define models, so they need the settings.
from cache import tests as cache_tests  # noqa: E402
from sessions_tests import tests as session_tests  # noqa: E402

from circlet.django import SessionStore  # noqa: E402


# As for Redis and memcached, the three tests of MAX_ENTRIES then skip themselves.
@override_settings(
    CACHES=cache_tests.caches_setting_for_tests(BACKEND=BACKEND, exclude={"cull", "zero_cull"})
)
class CacheTests(cache_tests.BaseCacheTests, TestCase):
    pass


class DjangoEngineTests(session_tests.CacheSessionTests):
    pass


class CircletEngineTests(session_tests.CacheSessionTests):
    backend = SessionStore


runner = DiscoverRunner(verbosity=0)
runner.setup_test_environment()
runner.setup_databases(serialized_aliases=[])
result = unittest.main(exit=False).result
print(f"{result.testsRun} tests, {len(result.skipped)} skipped")
raise SystemExit(not result.wasSuccessful())
