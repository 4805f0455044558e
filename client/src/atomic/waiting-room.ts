import { abortable } from '../transport/abort.ts';

/** How many locks can have a slot, and how many further slots they share. */
const USUAL = { locks: 64, further: 32 };
/** Browsers and Workers allow six connections, and the requests that renew and release locks need some. */
const FEW = { locks: 2, further: 0 };
const SLOTS_PER_LOCK = 16;
/** Locks that stay held leave the other slots to those that change hands. */
const SLOW_SHARE = 3 / 4;
/** From this many slots on, all calls reserve, so that no reservation gets ahead of an earlier call's place. */
const CROWDED = 8;

/** The locks without a slot are tried at most 100 times a second in all, unless that is too rare to keep their places. */
const REST_MS_PER_LOCK = 10;
const REST_MS_MIN = 100;
const REST_MS_MAX = 8_000;

/** A client's calls for one lock, in order of arrival. */
interface Line {
  readonly path: string;
  readonly tickets: Ticket[];
  /** So many of its first calls have a slot. */
  slots: number;
  /** Its first call has waited in vain, or has had to wait for a slot. */
  isSlow: boolean;
}

export interface Ticket {
  readonly line: Line;
  wake?: () => void;
}

/**
 * Bounds a client's requests that wait for locks, each of which holds a connection. Only a call with a
 * **slot** may send one. The others rest here, and now and then send a request that does not wait. That takes
 * the lock if it is free, so no call depends on those for other locks, and otherwise reserves the call's
 * place in the lock's queue.
 *
 * Suppose that a program makes 100 calls for one lock that is held. The first call gets the lock's own slot,
 * and the next 15 get further slots, which all locks share. These 16 wait at the coordinator, and the other
 * 84 rest. When the first call is granted the lock and leaves, the 17th gets a slot and begins to wait.
 *
 * If the program waits for 100 different locks instead, only 64 of them get a slot. A call that has waited in
 * vain offers its slot to a lock that has none, so the locks take turns.
 *
 * The Python and Go clients have the same rules.
 */
export class WaitingRoom {
  /** The last lock for which a request had to wait, and the time since it was granted. */
  lastContended: { readonly path: string; readonly ageMs: () => number } | undefined;
  readonly #limits = limitsOfRuntime();
  readonly #lines = new Map<string, Line>();
  readonly #withSlot = new Set<Line>();
  /** In the order in which they get one. */
  readonly #withoutSlot = new Set<Line>();
  #slots = 0;

  get isCrowded(): boolean {
    return this.#slots >= Math.min(CROWDED, this.#limits.further);
  }

  enter(path: string): Ticket {
    const line = this.#lines.get(path) ?? { path, tickets: [], slots: 0, isSlow: false };
    this.#lines.set(path, line);
    const ticket = { line };
    if (line.tickets.push(ticket) === 1) this.#admit(line);
    this.#shareOut();
    return ticket;
  }

  hasSlot(ticket: Ticket): boolean {
    return ticket.line.tickets.slice(0, ticket.line.slots).includes(ticket);
  }

  /** Returns when the call has a slot or should try again, and after `leftMs` at the latest. */
  async rest(ticket: Ticket, leftMs: number, signal: AbortSignal | undefined): Promise<void> {
    if (this.hasSlot(ticket)) return;
    const isFirst = ticket.line.tickets[0] === ticket;
    const restMs = isFirst ? Math.max(REST_MS_MIN, this.#lines.size * REST_MS_PER_LOCK) : REST_MS_MAX;
    const woken = new Promise<void>((resolve) => (ticket.wake = resolve));
    const timer = setTimeout(() => ticket.wake?.(), Math.min(leftMs, restMs, REST_MS_MAX));
    await abortable(woken, signal).finally(() => clearTimeout(timer));
  }

  /** After a wait in vain, offers the last slot of a lock to the locks that have fewer. */
  offerSlot(ticket: Ticket): void {
    const { line } = ticket;
    if (line.tickets[line.slots - 1] !== ticket) return;
    line.isSlow = true;
    this.#takeSlot(line);
    if (line.slots === 0) this.#withoutSlot.add(line);
    this.#shareOut();
  }

  leave(ticket: Ticket): void {
    const { line } = ticket;
    const at = line.tickets.indexOf(ticket);
    line.tickets.splice(at, 1);
    if (at < line.slots) this.#takeSlot(line);
    if (at === 0) line.isSlow = false;
    if (line.tickets.length === 0) {
      this.#lines.delete(line.path);
      this.#withoutSlot.delete(line);
    }
    this.#shareOut();
    if (at > 0 || line.slots > 0 || line.tickets.length === 0) return;
    this.#admit(line);
    line.tickets[0]?.wake?.();
  }

  #admit(line: Line): void {
    if (this.#withSlot.size < this.#limits.locks) this.#giveSlot(line);
    else this.#withoutSlot.add(line);
  }

  #shareOut(): void {
    const { locks, further } = this.#limits;
    for (const line of this.#withoutSlot) {
      const slow = [...this.#withSlot].filter(({ isSlow }) => isSlow);
      if (this.#withSlot.size >= locks || slow.length >= locks * SLOW_SHARE) break;
      line.isSlow = true;
      this.#giveSlot(line);
    }
    while (this.#slots - this.#withSlot.size < further) {
      const [neediest] = [...this.#withSlot]
        .filter(({ slots, tickets }) => slots < Math.min(SLOTS_PER_LOCK, tickets.length))
        .toSorted((a, b) => a.slots - b.slots);
      if (neediest === undefined) break;
      this.#giveSlot(neediest);
    }
  }

  #giveSlot(line: Line): void {
    this.#withoutSlot.delete(line);
    this.#withSlot.add(line);
    line.tickets[line.slots]?.wake?.();
    line.slots++;
    this.#slots++;
  }

  #takeSlot(line: Line): void {
    line.slots--;
    this.#slots--;
    if (line.slots === 0) this.#withSlot.delete(line);
  }
}

function limitsOfRuntime(): typeof USUAL {
  const host: { navigator?: { userAgent?: string } } = globalThis;
  return /^(?:Mozilla|Cloudflare)/.test(host.navigator?.userAgent ?? '') ? FEW : USUAL;
}
