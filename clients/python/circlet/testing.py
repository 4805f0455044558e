"""A real, empty cluster for tests. For its fixture, write `pytest_plugins = ["circlet.testing"]`.

PYTEST_DONT_REWRITE keeps pytest from warning if a test has imported this module first.
"""

import json
import logging
import os
import shutil
import subprocess
import threading
from collections.abc import Iterator
from contextlib import suppress
from queue import SimpleQueue
from typing import IO, Any, Self, cast

__all__ = ["Cluster", "start_cluster"]


class Cluster:
    """Keeps its data in memory, and ends with this process at the latest."""

    url: str
    admin_url: str
    replicas: list[str]

    def __init__(self, program: str) -> None:
        self._child = subprocess.Popen(
            [program, "test-cluster"],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            encoding="utf-8",
            errors="replace",
        )
        self._input = cast(IO[str], self._child.stdin)
        self._turn = threading.Lock()
        self._replies: SimpleQueue[dict[str, Any]] = SimpleQueue()
        self._end: dict[str, str] | None = None
        # The cluster also logs between commands, and a full pipe would block it.
        threading.Thread(target=self._read, daemon=True).start()

    def stop_replica(self, name: str) -> None:
        """Stops a replica, which keeps its data. Returns when the coordinator has noticed."""
        self._send(kind="stopReplica", name=name)

    def start_replica(self, name: str) -> None:
        """Returns when the replica serves again and has received its hints."""
        self._send(kind="startReplica", name=name)

    def stop(self) -> None:
        """Discards the cluster."""
        self._end = self._end or {"error": "The cluster has been stopped."}
        with suppress(BrokenPipeError):
            self._input.close()
        # A fork of this process may keep the pipe open.
        self._child.terminate()
        self._child.wait()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.stop()

    def _send(self, **command: object) -> Any:
        with self._turn:
            if not self._end:
                with suppress(BrokenPipeError):  # `_read` reports why the process has ended.
                    print(json.dumps(command), file=self._input, flush=True)
            reply = self._end or self._replies.get()
        if "error" in reply:
            raise RuntimeError(reply["error"])
        return reply.get("result")

    def _read(self) -> None:
        text = ""
        with cast(IO[str], self._child.stdout) as lines:
            for line in lines:
                if line.startswith('{"logged":'):
                    logging.getLogger(__name__).error("The test cluster logged %s", line.strip())
                elif line.startswith(('{"result":', '{"error":')):
                    self._replies.put(json.loads(line))
                else:
                    text = (text + line)[-4000:]
        ending = f"`circlet test-cluster` ended with exit code {self._child.wait()}.\n{text}"
        self._end = self._end or {"error": ending.strip()}
        self._replies.put(self._end)


def start_cluster(*, replica_count: int = 3, reconcilers: str | os.PathLike[str] | None = None) -> Cluster:
    """Runs the program that CIRCLET_BIN names, or else `circlet` from the PATH."""
    name = os.environ.get("CIRCLET_BIN") or "circlet"
    program = shutil.which(name)
    if not program:
        raise RuntimeError(
            f"A test cluster needs the program {name}. Unpack Circlet's archive, as its docs/install.md "
            "describes. Then put its `circlet` on the PATH, or set CIRCLET_BIN to that file."
        )
    cluster = Cluster(program)
    try:
        folder = reconcilers and os.path.abspath(reconcilers)
        started = cluster._send(kind="start", replicaCount=replica_count, reconcilers=folder)
    except BaseException:
        cluster.stop()
        raise
    cluster.url, cluster.admin_url, cluster.replicas = (
        started["url"],
        started["adminUrl"],
        started["replicas"],
    )
    return cluster


with suppress(ModuleNotFoundError):
    import pytest

    @pytest.fixture
    def circlet_cluster() -> Iterator[Cluster]:
        """A real, empty Circlet cluster for this test."""
        with start_cluster() as cluster:
            yield cluster
