import type { RowsResponse } from '@circlet/shared/protocol/node-node/anti-entropy.ts';
import { PageAssembler } from '@circlet/shared/protocol/pages.ts';
import { IN_FLIGHT_MS_MAX } from '../replica/replica.ts';

/**
 * Tracks the repair of rows that failed their checksum, or that replaced such a row and are not yet
 * authoritative. Repairs are keyed by ring position, because the key of an unreadable row is unknown.
 *
 * The node requests the rows at that position from all other replicas and merges the responses. Once all have
 * responded, the row holds everything that survives anywhere. It becomes authoritative again after a second
 * round of requests, sent when no write from before the corruption can still be in flight (see
 * `replica/replica.ts`).
 */
export class Repairs {
  /** Ordered by the time of the last request, oldest first. */
  private readonly repairs = new Map<number, Repair>();
  private readonly prefixByRequest = new Map<number, number>();
  private lastId: number;

  constructor(firstId: number) {
    this.lastId = firstId;
  }

  get size(): number {
    return this.repairs.size;
  }

  /** Returns whether a repair still awaits a response from a previous owner of its position. */
  awaitsPreviousOwner(previousOwnersOf: (prefix: number) => readonly string[]): boolean {
    if (this.repairs.size >= REPAIRS_MAX) return true;
    return [...this.repairs].some(([prefix, { id, isMissing, waiting }]) => {
      return isMissing && previousOwnersOf(prefix).some((previous) => id === 0 || waiting.has(previous));
    });
  }

  /** Restarts the outstanding requests, because a new topology changes who must respond. */
  restartRequests(): void {
    for (const repair of this.repairs.values()) {
      this.prefixByRequest.delete(repair.id);
      repair.nextMs = repair.id === 0 ? repair.nextMs : repair.requestedMs;
      repair.id = 0;
    }
  }

  /** Schedules a repair. If too many are pending, the next pass of the scrub finds the row again. */
  add(prefix: number, nowMs: number): void {
    if (this.repairs.has(prefix) || this.repairs.size >= REPAIRS_MAX) return;
    this.repairs.set(prefix, {
      lostMs: undefined,
      nextMs: nowMs,
      id: 0,
      requestedMs: nowMs,
      isMissing: true,
      waiting: new Map(),
    });
  }

  /**
   * Returns the repairs that are due, each with its request id and the replicas to send it to. `othersOf`
   * returns undefined for a position that this node no longer replicates, and that repair is dropped.
   */
  due(
    nowMs: number,
    othersOf: (prefix: number) => readonly string[] | undefined,
  ): readonly { readonly prefix: number; readonly id: number; readonly others: readonly string[] }[] {
    const due: { prefix: number; id: number; others: readonly string[] }[] = [];
    for (const [prefix, repair] of this.repairs) {
      if (due.length === REQUESTS_PER_TICK) break;
      if (repair.nextMs > nowMs) continue;
      const others = othersOf(prefix);
      if (others === undefined) {
        this.remove(prefix);
        continue;
      }
      repair.nextMs = nowMs + RETRY_MS;
      if (repair.id === 0) {
        repair.id = ++this.lastId;
        repair.requestedMs = nowMs;
        repair.waiting = new Map(others.map((name) => [name, new PageAssembler()]));
        this.prefixByRequest.set(repair.id, prefix);
      }
      // A retry reuses the id, because a response to either copy is newer than the first request.
      due.push({ prefix, id: repair.id, others: others.filter((name) => repair.waiting.has(name)) });
    }
    for (const { prefix } of due) this.putLast(prefix);
    return due;
  }

  /**
   * Moves a repair to the back. One that waits for a down owner is always due, and must not starve the
   * others.
   */
  private putLast(prefix: number): void {
    const repair = this.repairs.get(prefix);
    this.repairs.delete(prefix);
    if (repair !== undefined) this.repairs.set(prefix, repair);
  }

  /** Records a fully merged page. Returns whether every replica has now responded completely. */
  onPage(from: string, { requestId, page, pages, entries }: RowsResponse): boolean {
    const prefix = this.prefixByRequest.get(requestId);
    const repair = prefix === undefined ? undefined : this.repairs.get(prefix);
    if (repair === undefined) return false;
    // A retry has the same id, so only the digest of the state distinguishes two responses.
    if (repair.waiting.get(from)?.add(entries[0]?.digest ?? '', page, pages)) repair.waiting.delete(from);
    return repair.waiting.size === 0;
  }

  /** Closes a request that needs no more responses. */
  closeRequest(id: number): RepairRequest | undefined {
    const prefix = this.prefixByRequest.get(id);
    const repair = prefix === undefined ? undefined : this.repairs.get(prefix);
    if (prefix === undefined || repair === undefined) return undefined;
    this.prefixByRequest.delete(id);
    repair.id = 0;
    repair.isMissing = false;
    return { prefix, requestedMs: repair.requestedMs };
  }

  /**
   * Returns since when the row has stayed unreadable although all other replicas have responded. The time of
   * first detection would be wrong: the row may have been replaced since, and the replacement may have become
   * corrupt after the requests were sent.
   */
  lostSince(prefix: number, nowMs: number): number {
    const repair = this.repairs.get(prefix);
    if (repair === undefined) return nowMs;
    repair.lostMs ??= nowMs;
    return repair.lostMs;
  }

  /** Records that the unreadable row was overwritten. */
  onReplaced(prefix: number): void {
    const repair = this.repairs.get(prefix);
    if (repair !== undefined) repair.lostMs = undefined;
  }

  /** Schedules the second round of requests for the end of the wait that began at `sinceMs`. */
  retryAfterWait(prefix: number, sinceMs: number): void {
    const repair = this.repairs.get(prefix);
    if (repair !== undefined) repair.nextMs = sinceMs + IN_FLIGHT_MS_MAX + 1;
  }

  remove(prefix: number): void {
    const repair = this.repairs.get(prefix);
    if (repair !== undefined) this.prefixByRequest.delete(repair.id);
    this.repairs.delete(prefix);
  }
}

/** The position of a row, and when the other replicas were first asked for it. */
export interface RepairRequest {
  readonly prefix: number;
  readonly requestedMs: number;
}

interface Repair {
  /** Since when it is known that no other replica has the unreadable row. */
  lostMs: number | undefined;
  nextMs: number;
  /** The id of the outstanding request, or 0. */
  id: number;
  requestedMs: number;
  /** True until all other replicas have responded once. */
  isMissing: boolean;
  /** The replicas that have not responded completely, with the pages received so far. */
  waiting: Map<string, PageAssembler>;
}

const REPAIRS_MAX = 10_000;
const REQUESTS_PER_TICK = 100;
const RETRY_MS = 5_000;
