"""Renews and releases all locks of a client in a few threads.

Python's threads share one core. If each lock had its own, a backlog would slow all renewals alike, until all
timed out and began again on new connections. From a queue, a renewal may start late, but it then finishes.
"""

import logging
import threading
from bisect import bisect_left, insort
from collections.abc import Callable
from heapq import heappop, heappush
from itertools import count
from time import monotonic

WORKERS_MAX = 32
Job = Callable[[], object]
Timer = tuple[float, int, Job]


class Scheduler:
    """Its threads end when it has neither timers nor jobs."""

    def __init__(self) -> None:
        # `with` takes the mutex itself. A signal's exception could leave a condition's locked.
        self._mutex = threading.RLock()
        self._timers_changed = threading.Condition(self._mutex)
        self._jobs_changed = threading.Condition(self._mutex)
        self._timers: list[Timer] = []  # Sorted, so that one can be cancelled.
        self._jobs: list[Timer] = []  # A heap.
        self._numbers = count()
        self._is_ticking = False
        self._workers = self._busy = 0

    def at(self, time: float, action: Job) -> Timer:
        """Runs an action that does not block, even while all workers hang."""
        timer = (time, next(self._numbers), action)
        with self._mutex:
            if not self._is_ticking:
                threading.Thread(target=self._tick, name="circlet-timers", daemon=True).start()
                self._is_ticking = True
            if not self._workers:
                self._add_worker()
            insort(self._timers, timer)
            if self._timers[0] is timer:
                self._timers_changed.notify()
        return timer

    def cancel(self, timer: Timer) -> None:
        with self._mutex:
            index = bisect_left(self._timers, timer)
            if self._timers[index : index + 1] == [timer]:
                del self._timers[index]
            if not self._timers:
                self._timers_changed.notify()

    def submit(self, within: float, job: Job) -> None:
        """Queues a job that should run within so many seconds. The most urgent runs first."""
        with self._mutex:
            if self._workers < min(WORKERS_MAX, self._busy + len(self._jobs) + 1):
                self._add_worker()
            heappush(self._jobs, (monotonic() + within, next(self._numbers), job))
            self._jobs_changed.notify()

    def _add_worker(self) -> None:
        try:
            threading.Thread(target=self._work, name="circlet-locks", daemon=True).start()
            self._workers += 1
        except RuntimeError:
            # An interpreter that shuts down starts no thread, but the present ones go on.
            if not self._workers:
                raise

    def _tick(self) -> None:
        while action := self._next_action():
            _run(action)

    def _next_action(self) -> Job | None:
        with self._mutex:
            while self._timers:
                left = self._timers[0][0] - monotonic()
                if left <= 0:
                    return self._timers.pop(0)[2]
                self._timers_changed.wait(left)
            self._is_ticking = False
            self._jobs_changed.notify_all()
            return None

    def _work(self) -> None:
        while job := self._next_job():
            _run(job)
            with self._mutex:
                self._busy -= 1

    def _next_job(self) -> Job | None:
        with self._mutex:
            self._jobs_changed.wait_for(lambda: self._jobs or not self._is_ticking)
            if not self._jobs:
                self._workers -= 1
                return None
            self._busy += 1
            return heappop(self._jobs)[2]


def _run(job: Job) -> None:
    """One lock's failure must not stop the thread that the others need."""
    try:
        job()
    except Exception:
        logging.getLogger("circlet").exception("The upkeep of a lock has failed.")
