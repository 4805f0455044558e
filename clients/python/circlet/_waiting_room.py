"""Bounds a client's requests that wait for locks, each of which holds a connection.

Only a call with a slot may send one. The others rest, and now and then send a request that does not wait.
That takes the lock if it is free, so no call depends on those for other locks, and otherwise reserves the
call's place in the lock's queue. The JavaScript and Go clients have the same rules.
"""

from collections.abc import Callable
from dataclasses import dataclass, field

from ._process import process

LOCKS_MAX = 64  # So many locks can have a slot.
SLOW_LOCKS_MAX = 48  # Locks that stay held leave the other slots to those that change hands.
FURTHER_SLOTS_MAX = 32  # Beyond the first of each lock.
SLOTS_PER_LOCK = 16
TRIES_PER_LOCK = 48  # So many first tries overlap, so that a burst of calls gets its places quickly.
CROWDED = 8  # From this many slots on, all calls reserve, so that none gets ahead of an earlier one.
REST_SECONDS_PER_LOCK = 0.01
REST_SECONDS_MIN = 0.1
REST_SECONDS_MAX = 8  # A queue keeps a place for ten.


@dataclass(eq=False)
class Line:
    """A client's calls for one lock, in order of arrival."""

    path: str
    tickets: list[Ticket] = field(default_factory=list)
    slots: int = 0
    """So many of its first calls have a slot."""
    tried: int = 0
    """So many have had their first try. They stand in the order of the responses."""
    is_slow: bool = False
    """Its first call has waited in vain, or has had to wait for a slot."""

    def wake(self, at: int) -> None:
        if at < len(self.tickets):
            self.tickets[at].wake()


@dataclass(eq=False)
class Ticket:
    line: Line
    wake: Callable[[], None]


class WaitingRoom:
    def __init__(self) -> None:
        self._lines: dict[str, Line] = {}
        self._with_slot: set[Line] = set()
        self._without_slot: dict[Line, None] = {}  # In the order in which they get one.
        self._slots = 0

    def is_crowded(self) -> bool:
        return self._slots >= CROWDED

    def enter(self, path: str, wake: Callable[[], None]) -> Ticket:
        with process().mutex:
            line = self._lines.setdefault(path, Line(path))
            ticket = Ticket(line, wake)
            line.tickets.append(ticket)
            if len(line.tickets) == 1:
                self._admit(line)
            self._share_out()
            return ticket

    def may_try(self, ticket: Ticket) -> bool:
        with process().mutex:
            line = ticket.line
            return ticket in line.tickets[line.tried : line.tried + TRIES_PER_LOCK]

    def has_slot(self, ticket: Ticket) -> bool:
        with process().mutex:
            return ticket in ticket.line.tickets[: ticket.line.slots]

    def rest_seconds(self, ticket: Ticket) -> float:
        if ticket.line.tickets[0] is not ticket:
            return REST_SECONDS_MAX
        return min(REST_SECONDS_MAX, max(REST_SECONDS_MIN, len(self._lines) * REST_SECONDS_PER_LOCK))

    def record_try(self, ticket: Ticket) -> None:
        with process().mutex:
            line = ticket.line
            if self.may_try(ticket):
                line.tickets.remove(ticket)
                line.tickets.insert(line.tried, ticket)
                line.tried += 1
                line.wake(line.tried + TRIES_PER_LOCK - 1)

    def offer_slot(self, ticket: Ticket) -> None:
        """After a wait in vain, offers the last slot of a lock to the locks that have fewer."""
        with process().mutex:
            line = ticket.line
            if line.tickets[line.slots - 1] is not ticket:
                return
            line.is_slow = True
            self._take_slot(line)
            if line.slots == 0:
                self._without_slot[line] = None
            self._share_out()

    def leave(self, ticket: Ticket) -> None:
        with process().mutex:
            line = ticket.line
            at = line.tickets.index(ticket)
            del line.tickets[at]
            if at < line.tried:
                line.tried -= 1
            line.wake(line.tried + TRIES_PER_LOCK - 1)
            if at < line.slots:
                self._take_slot(line)
            if at == 0:
                line.is_slow = False
            if not line.tickets:
                del self._lines[line.path]
                self._without_slot.pop(line, None)
            self._share_out()
            if at == 0 and line.slots == 0 and line.tickets:
                self._admit(line)
                line.wake(0)

    def _admit(self, line: Line) -> None:
        if len(self._with_slot) < LOCKS_MAX:
            self._give_slot(line)
        else:
            self._without_slot[line] = None

    def _share_out(self) -> None:
        while self._without_slot and len(self._with_slot) < LOCKS_MAX:
            if sum(each.is_slow for each in self._with_slot) >= SLOW_LOCKS_MAX:
                break
            line = next(iter(self._without_slot))
            line.is_slow = True
            self._give_slot(line)
        while self._slots - len(self._with_slot) < FURTHER_SLOTS_MAX:
            needy = [each for each in self._with_slot if each.slots < min(SLOTS_PER_LOCK, len(each.tickets))]
            if not needy:
                break
            self._give_slot(min(needy, key=lambda each: each.slots))

    def _give_slot(self, line: Line) -> None:
        self._without_slot.pop(line, None)
        self._with_slot.add(line)
        line.wake(line.slots)
        line.slots += 1
        self._slots += 1

    def _take_slot(self, line: Line) -> None:
        line.slots -= 1
        self._slots -= 1
        if line.slots == 0:
            self._with_slot.remove(line)
