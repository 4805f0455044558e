"""Lets the calls of `transact` in one client take turns on a key. The other clients have the same rules."""

import math
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from time import monotonic
from typing import Protocol

from ._process import process
from ._transaction_plan import Name

TURN_SECONDS = 1
"""A turn ends by itself after this long. Its call may hang, or wait for a nested call that wants the same
turn. Turns only save runs, and the commit's checks keep a call without one safe."""


class Signal(Protocol):
    def set(self) -> None: ...
    async def sleep(self, seconds: float) -> None: ...


@dataclass(eq=False)
class Turn:
    names: frozenset[Name]
    begun: Signal
    ends: float = math.inf
    """Infinite until the turn begins."""

    @property
    def is_over(self) -> bool:
        return monotonic() >= self.ends


class Turns:
    def __init__(self, new_signal: Callable[[], Signal]) -> None:
        self._new_signal = new_signal
        self._lines: dict[Name, list[Turn]] = {}

    def take_free(self, names: set[Name]) -> tuple[Turn, set[Name]]:
        """Returns a turn on the keys that are free, and the other keys."""
        with process().mutex:
            self._end_overdue(names)
            taken = {name for name in names if name in self._lines}
            return self.join(names - taken), taken

    def join(self, names: Iterable[Name]) -> Turn:
        """Queues for all the keys at once, so a caller that holds no other turn cannot deadlock."""
        turn = Turn(frozenset(names), self._new_signal())
        with process().mutex:
            for name in turn.names:
                self._lines.setdefault(name, []).append(turn)
            self._begin_if_first(turn)
        return turn

    async def wait(self, turn: Turn, end: float) -> None:
        """Returns when the turn has begun, or at `end`. It ends overdue turns, so they need no timer."""
        while turn.ends == math.inf and monotonic() < end:
            with process().mutex:
                self._end_overdue(turn.names)
                ends = [self._lines[name][0].ends for name in turn.names if name in self._lines]
            await turn.begun.sleep(min(end, monotonic() + TURN_SECONDS, *ends) - monotonic())

    def end(self, turn: Turn) -> None:
        """Also gives up a turn that has not begun."""
        with process().mutex:
            turn.ends = -math.inf
            for name in turn.names:
                line = self._lines.get(name, [])
                if turn in line:
                    line.remove(turn)
                if line:
                    self._begin_if_first(line[0])
                else:
                    self._lines.pop(name, None)

    def _end_overdue(self, names: Iterable[Name]) -> None:
        for name in names:
            if name in self._lines and self._lines[name][0].is_over:
                self.end(self._lines[name][0])

    def _begin_if_first(self, turn: Turn) -> None:
        if turn.ends == math.inf and all(self._lines[name][0] is turn for name in turn.names):
            turn.ends = monotonic() + TURN_SECONDS
            turn.begun.set()
