import json
import logging
import random
import time
from collections.abc import Callable, Sequence
from concurrent.futures import FIRST_COMPLETED, Future, ThreadPoolExecutor, wait
from functools import partial
from inspect import iscoroutinefunction
from itertools import islice
from threading import Event, Lock, Thread
from typing import Any, NamedTuple, NotRequired, TypedDict

from circlet import Atomic, Entry, Operation, Patched, PreconditionFailedError, Transaction

DOUBLING = tuple(2**i for i in range(13))


class Job(TypedDict):
    dueAt: int
    """When a worker may take the job, in milliseconds since 1970."""
    tries: int
    body: Any
    origin: NotRequired[str]
    """The ETag before the first claim. It tells this job from a new one with the same id."""
    workerDueAt: NotRequired[int]
    """The `dueAt` that a worker has set. If the two differ, the job counts as a new one."""


class DeadLetter(NamedTuple):
    id: str
    body: Any
    tries: int
    error: BaseException


def job(body: Any, delay: float = 0) -> Job:
    return {"dueAt": _ms_in(delay), "tries": 0, "body": body}


def _ms_in(seconds: float) -> int:
    return int((time.time() + seconds) * 1000)


def _is_job(it: object) -> bool:
    return isinstance(it, dict) and all(isinstance(it.get(name), int | float) for name in ("dueAt", "tries"))


def _origin_of(it: Job) -> str | None:
    return it.get("origin") if it["dueAt"] == it.get("workerDueAt") else None


def _log_error(error: BaseException) -> None:
    logging.getLogger(__name__).error("Error in the job queue", exc_info=error)


class _Claim:
    """The writes of one run. They reach its job even after another claim, but never a new job with its id."""

    def __init__(
        self, jobs: Atomic[Job], id: str, due: Entry[Job], on_error: Callable[[BaseException], object]
    ) -> None:
        self.jobs, self.id, self.on_error = jobs, id, on_error
        self.origin, self.tries = _origin_of(due.value) or due.etag, due.value["tries"] + 1
        self.identity = json.dumps([self.origin, due.value["body"]])
        self.version: Entry[Job] | Patched = due
        self.due_at, self.stored_tries, self.is_gone = 0, self.tries, False

    def due_in(self, seconds: float) -> bool:
        """Returns False if the job has changed. A patch leaves the body and the expiry as they are."""
        due_at = _ms_in(seconds)
        if self.stored_tries != self.tries and due_at < self.due_at:
            return True  # Never shorten another's lease.
        fields = {"dueAt": due_at, "workerDueAt": due_at, "tries": self.stored_tries, "origin": self.origin}
        operations: list[Operation] = [{"op": "set", "path": [k], "value": v} for k, v in fields.items()]
        try:
            self.version, self.due_at = self.jobs.patch(self.id, operations, if_match=self.version), due_at
        except PreconditionFailedError:
            return False
        return True

    def extend(self, seconds: float) -> None:
        self._insist(lambda: self.due_in(seconds))

    def finish(self) -> None:
        self._insist(lambda: self.jobs.compare_and_delete(self.id, self.version))

    def give_up(self, steps: Callable[[], Transaction]) -> None:
        def commit() -> bool:
            if self.stored_tries != self.tries:
                return True  # The later run may still succeed.
            try:
                steps().check(self.jobs, self.id, self.version).delete(self.jobs, self.id).commit()
            except PreconditionFailedError:
                now = self.jobs.get_entry(self.id)
                if now and now.etag == self.version.etag:
                    raise  # One of the caller's steps was refused.
                return False
            return True

        self._insist(commit)

    def _insist(self, write: Callable[[], bool]) -> None:
        while not self.is_gone and not write():
            was_held, now = self.stored_tries == self.tries, self.jobs.get_entry(self.id)
            if now and self._is_same(now.value):
                self.version, self.due_at, self.stored_tries = now, now.value["dueAt"], now.value["tries"]
                is_lost = self.stored_tries != self.tries
            else:
                self.is_gone, is_lost = True, self.due_at <= _ms_in(0)
            if was_held and is_lost:
                self.on_error(RuntimeError("A job lost its lease, so it may run twice."))

    def _is_same(self, it: Job) -> bool:
        return _is_job(it) and json.dumps([_origin_of(it), it["body"]]) == self.identity


def work(
    jobs: Atomic[Job],
    run: Callable[[Any, int, str], object],
    stop: Event,
    *,
    concurrency: int = 8,
    lease: float = 30,
    delays: Sequence[float] = DOUBLING,
    on_give_up: Callable[[DeadLetter], Transaction] | None = None,
    on_error: Callable[[BaseException], object] = _log_error,
) -> None:
    """Calls `run(body, tries, id)` in threads until `stop` is set, and then waits for those calls."""
    if iscoroutinefunction(run):
        raise TypeError("run is called in a thread, so it cannot be async.")
    waiting: dict[str, Entry[Job]] = {}
    mutex = Lock()
    refusals: list[Exception] = []

    def follow() -> None:
        try:
            for change in jobs.watch():
                if stop.is_set():
                    return
                with mutex:
                    if change.entry and _is_job(change.value):
                        waiting[change.key] = change.entry
                    else:
                        waiting.pop(change.key, None)
                if change.entry and not _is_job(change.value):
                    on_error(ValueError("A value in the bucket is no job. Store jobs with job()."))
                if change.error:
                    on_error(change.error)
            raise RuntimeError("The client was closed before the worker was stopped.")
        except Exception as error:
            refusals.append(error)

    def pop_due() -> tuple[str, Entry[Job]] | None:
        now = _ms_in(0)
        with mutex:
            due = list(islice((id for id, entry in waiting.items() if entry.value["dueAt"] <= now), 200))
            if not due:
                return None
            id = random.choice(due)  # This keeps the processes from all claiming the same job.
            return id, waiting.pop(id)  # The watch brings the job's next state.

    def succeeds(write: Callable[[], object]) -> bool:
        try:
            write()
        except Exception as error:
            on_error(error)
            return False
        return True

    def renew(claim: _Claim, done: Event) -> None:
        while not done.wait(lease / 3):
            succeeds(lambda: claim.extend(lease))

    def fail(claim: _Claim, letter: DeadLetter) -> None:
        on_error(letter.error)
        is_last = letter.tries > len(delays)
        if not (is_last and on_give_up and succeeds(lambda: claim.give_up(lambda: on_give_up(letter)))):
            claim.extend(delays[-1 if is_last else letter.tries - 1] if delays else lease)

    def run_one(id: str, entry: Entry[Job]) -> None:
        claim, done = _Claim(jobs, id, entry, on_error), Event()
        try:
            if not claim.due_in(lease):
                return  # Another worker was first.
        except Exception:
            stop.wait(1)
            with mutex:
                waiting.setdefault(id, entry)  # There may be no next state.
            raise
        renewals = Thread(target=renew, args=(claim, done))
        renewals.start()
        letter = None
        try:
            run(entry.value["body"], claim.tries, id)
        except BaseException as error:
            letter = DeadLetter(id, entry.value["body"], claim.tries, error)
        done.set()
        renewals.join()
        if letter:
            fail(claim, letter)
        else:
            claim.finish()

    Thread(target=follow, daemon=True).start()
    running: set[Future[bool]] = set()
    with ThreadPoolExecutor(concurrency) as pool:
        while not stop.is_set():
            if refusals:
                raise refusals[0]
            if len(running) == concurrency:
                running = wait(running, 0.2, FIRST_COMPLETED).not_done
            elif due := pop_due():
                running.add(pool.submit(succeeds, partial(run_one, *due)))
            else:
                stop.wait(random.uniform(0.2, 0.4))
