import { Pool } from './pool.ts';
import type { Transport } from './transport.ts';

const CONNECTIONS_DEFAULT = 64;
const URGENT_CONNECTIONS = 16;

interface Pools {
  readonly pool: Pool;
  /** For the requests of held locks, whose leases would end while they wait behind other calls. */
  readonly urgentPool: Pool;
}

/** Clients with one transport share its connections, so they share the limit. On Node that is every client of the process. */
const pools = new WeakMap<Transport, Map<string, Pools>>();

function poolsOf(transport: Transport, url: string, size: number): Pools {
  const ofTransport = pools.get(transport) ?? new Map<string, Pools>();
  const found = ofTransport.get(`${size} ${url}`) ?? {
    pool: new Pool(size),
    urgentPool: new Pool(URGENT_CONNECTIONS),
  };
  pools.set(transport, ofTransport.set(`${size} ${url}`, found));
  return found;
}

/**
 * Chooses the order in which to try the coordinators. Calls rotate over them. One that could not be reached moves to the end
 * of the order for a time that doubles with each failure; it is still tried when all others fail.
 */
export class Coordinators {
  readonly #all: readonly Coordinator[];
  #next = 0;

  constructor(urls: readonly string[], transport: Transport, connections = CONNECTIONS_DEFAULT) {
    this.#all = urls.map((url) => new Coordinator(url, transport, poolsOf(transport, url, connections)));
  }

  order(nowMs: number): Coordinator[] {
    const start = this.#next;
    this.#next = (start + 1) % this.#all.length;
    const rotated = [...this.#all.slice(start), ...this.#all.slice(0, start)];
    return rotated.toSorted((a, b) => Math.max(a.avoidUntilMs, nowMs) - Math.max(b.avoidUntilMs, nowMs));
  }
}

/** A coordinator that restarts is back within seconds. One that is gone costs one attempt every half minute. */
const AVOID_MS_FIRST = 500;
const AVOID_MS_MAX = 30_000;

export class Coordinator {
  readonly url: string;
  readonly pool: Pool;
  readonly urgentPool: Pool;
  avoidUntilMs = 0;
  readonly #transport: Transport;
  #failures = 0;

  constructor(url: string, transport: Transport, { pool, urgentPool }: Pools) {
    this.url = url;
    this.#transport = transport;
    this.pool = pool;
    this.urgentPool = urgentPool;
  }

  /** By `performance.now()`, and 0 if it never has. */
  get respondedAtMs(): number {
    return Math.max(0, this.pool.respondedAtMs, this.urgentPool.respondedAtMs);
  }

  onResponse(): void {
    this.#failures = 0;
    this.avoidUntilMs = 0;
  }

  /** When a machine vanishes, all connections to it stay open and silent, while new ones may reach another machine. */
  closeIdle(): void {
    this.#transport.closeIdle?.(this.url);
  }

  onFailure(nowMs: number): void {
    this.closeIdle();
    // All requests in flight fail when a coordinator dies. They count as one failure.
    if (this.avoidUntilMs > nowMs) return;
    this.avoidUntilMs = nowMs + Math.min(AVOID_MS_MAX, AVOID_MS_FIRST * 2 ** this.#failures++);
  }
}
