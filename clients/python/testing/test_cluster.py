"""`circlet.testing` and the manual's code, with the `circlet` command of this checkout."""

import os
import re
import subprocess
import sys
import time
import unittest
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any
from unittest.mock import ANY, patch

from circlet import Circlet, UnavailableError
from circlet.testing import start_cluster

ROOT = Path(__file__).parents[3]
BLOCKS = re.findall(r"```python\n(.*?)```", (ROOT / "docs/reference/python.md").read_text(), re.S)


class Clusters(unittest.TestCase):
    def setUp(self) -> None:
        self.enterContext(patch.dict(os.environ, CIRCLET_BIN=str(ROOT / "cli/bin/circlet.mjs")))

    def test_the_test_of_the_manual_passes(self) -> None:
        folder = Path(self.enterContext(TemporaryDirectory()))
        (folder / "test_visits.py").write_text(next(each for each in BLOCKS if "def test_" in each))
        command = [sys.executable, "-m", "pytest", "-W", "error"]
        pytest = subprocess.run(command, cwd=folder, capture_output=True, text=True)
        self.assertRegex(pytest.stdout, r"= 1 passed in ")
        self.assertEqual((pytest.returncode, pytest.stderr), (0, ""))

    def test_the_codecs_of_the_manual_are_those_that_mypy_checks(self) -> None:
        codecs = next(each for each in BLOCKS if "Codec(" in each)
        self.assertIn(codecs, Path(__file__).with_name("test_types.py").read_text())

    def test_the_transactions_of_the_manual_rename_a_user(self) -> None:
        with start_cluster() as cluster, Circlet(cluster.url) as client:
            names: dict[str, Any] = {"circlet": client}
            exec(next(each for each in BLOCKS if ".transact(" in each), names)
        self.assertEqual((names["user"].value, names["old_login"]), ({"login": "countess"}, None))

    def test_the_cart_of_the_manual_keeps_a_concurrent_removal(self) -> None:
        with start_cluster() as cluster, Circlet(cluster.url) as client:
            for cart in (b'{"jam":[2,0]}', b'{"jam":[1,1]}'):
                client.request("PUT", "/v1/kv/carts/ada", body=cart)
            exec(next(each for each in BLOCKS if "merge=" in each), {"circlet": client, "time": time})
            self.assertEqual(client.bucket("carts").get("ada"), {"jam": [2, 0], "tea": [ANY, 2]})

    def test_replicas_stop_and_start_until_the_cluster_is_stopped(self) -> None:
        with start_cluster() as cluster, Circlet(cluster.url) as client:
            for name in cluster.replicas[:2]:
                cluster.stop_replica(name)
            self.assertRaises(UnavailableError, client.atomic("b").get, "k", deadline=0.3)
            self.assertRaisesRegex(RuntimeError, "nobody", cluster.start_replica, "nobody")
            cluster.start_replica(cluster.replicas[0])
            self.assertEqual(client.atomic("b").increment("k"), 1)
        cluster.stop()
        self.assertRaisesRegex(UnavailableError, "unreachable", client.atomic("b").get, "k", deadline=0.1)
        self.assertRaisesRegex(RuntimeError, "stopped", cluster.stop_replica, cluster.replicas[0])

    def test_a_cluster_that_cannot_start_says_why(self) -> None:
        self.assertRaisesRegex(RuntimeError, "3 to 16", start_cluster, replica_count=2)
        with patch.dict(os.environ, CIRCLET_BIN="", PATH=""):
            self.assertRaisesRegex(RuntimeError, "install.md", start_cluster)
        with patch.dict(os.environ, CIRCLET_BIN=sys.executable):
            self.assertRaisesRegex(RuntimeError, "(?s)exit code 2.*can't open file", start_cluster)
