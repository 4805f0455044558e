import mmap
import os
import threading
import uuid
from collections import OrderedDict
from collections.abc import Iterator
from contextlib import contextmanager
from itertools import count

COUNTERS_MAX = 10_000


class Name:
    """Names a process's writers. Its state is in shared memory, so that a later fork can go on with it."""

    def __init__(self) -> None:
        self.text = uuid.uuid4().hex
        memory = memoryview(mmap.mmap(-1, 8 * (1 + COUNTERS_MAX))).cast("q")
        self.pid = memory[:1]
        """The only process that may use the name."""
        self.highest = memory[1:]
        """The highest number of all counters with each hash."""
        self.pid[0] = os.getpid()

    def is_free(self) -> bool:
        try:
            os.kill(self.pid[0], 0)
        except OSError as error:
            return isinstance(error, ProcessLookupError)
        return False


class Process:
    """Numbers writes. A key remembers each writer, so the clients of a process share a few names."""

    def __init__(self, name: Name) -> None:
        self.mutex = threading.RLock()
        self._name = name
        self._counters: OrderedDict[tuple[int, str], int] = OrderedDict()
        self._in_flight: set[tuple[int, str]] = set()

    @contextmanager
    def writer(self, path: str) -> Iterator[dict[str, str]]:
        """Gives the headers for all attempts at one write. A writer has one write of a key in flight."""
        with self.mutex:
            slot = next((writer, path) for writer in count() if (writer, path) not in self._in_flight)
            # A number must never be reused, also after its counter was dropped or its process has ended.
            highest, at = self._name.highest, hash(slot) % len(self._name.highest)
            sequence = self._counters[slot] = self._counters.get(slot, highest[at]) + 1
            highest[at] = max(highest[at], sequence)
            self._counters.move_to_end(slot)
            if len(self._counters) > COUNTERS_MAX:
                self._counters.popitem(last=False)
            self._in_flight.add(slot)
        try:
            yield {"Idempotency-Key": f"{self._name.text}-{slot[0]}", "Circlet-Sequence": str(sequence)}
        finally:
            self._in_flight.remove(slot)


# The pid reveals a fork by C code, which runs no hooks. The hooks cover a pid that the system has reused.
_processes: dict[int, Process] = {}
_inherited: dict[int, Name] = {}
_lenders: dict[int, tuple[threading.RLock, list[Name]]] = {}
_forking = threading.local()


def process() -> Process:
    """Returns a new object after a fork, so that the child uses no writer name or mutex of its parent."""
    pid = os.getpid()
    return _processes.get(pid) or _processes.setdefault(pid, Process(_inherited.get(pid) or Name()))


def _lend_name() -> None:
    """Gives the next child the name of one that has ended. A fork for each job would otherwise fill a key."""
    mutex, names = _lenders.setdefault(os.getpid(), (threading.RLock(), []))
    with mutex:
        name = next((each for each in names if each.is_free()), None) or Name()
        if name not in names:
            names.append(name)
        name.pid[0] = os.getpid()  # Reserves it until the child runs.
    _forking.name = name


def _take_name() -> None:
    name = vars(_forking).pop("name", None)
    for of_parent in (_processes, _inherited, _lenders):
        of_parent.clear()
    if name and name.pid[0] == os.getppid():
        name.pid[0] = os.getpid()
        _inherited[os.getpid()] = name


if hasattr(os, "register_at_fork"):
    os.register_at_fork(
        before=_lend_name, after_in_parent=lambda: vars(_forking).clear(), after_in_child=_take_name
    )
