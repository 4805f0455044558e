import type { Cause } from '@circlet/shared/diagnostics/alarms.ts';
import type { EventLog } from '@circlet/shared/diagnostics/event-log.ts';

/** `token` is a response with status 401. */
export type ClientOutcome = 'served' | 'token' | 'handshake';

/** The counts of one address in the current window. */
interface Client extends Record<ClientOutcome, number> {
  /** It has been served, so its refusal is a loss even if no other client is refused. */
  isRegular: boolean;
  idleWindows: number;
}

const WINDOW_SECONDS = 30;
/** With the first window, three minutes. */
const AFTER_SECONDS = 150;
/** In a window. Fewer requests than this are no traffic. */
const REQUESTS_MIN = 5;
/** For how long a client that sends nothing stays a regular one. */
const MEMORY_MS = 900_000;
/** The clients of a coordinator that this one replaces arrive within so many windows. */
const FIRST_WINDOWS = 4;
const CLIENTS_MAX = 10_000;

/** The kind of the event by which coordinators tell their successors that the cluster is not idle. */
export const HAS_CLIENTS = 'has_clients';
const STORY = { topic: 'clients', process: '' };
const STORY_EVERY_MS = 600_000;

const TEXTS = {
  token: 'Most clients get 401: their tokens are missing, unknown or expired.',
  handshake: "Most clients fail the TLS handshake: they do not accept the coordinator's certificate.",
};

const refusalsOf = ({ token, handshake }: Client): number => token + handshake;
const sum = (clients: readonly Client[], outcome: ClientOutcome): number =>
  clients.reduce((all, client) => all + client[outcome], 0);

/**
 * Notices when most of a coordinator's clients are locked out. It counts addresses, so that one client that retries
 * in a loop does not outweigh the others.
 *
 * If only one client is refused, it is either the cluster's only application or a stray. It counts as the
 * application if this coordinator has served it, or has just started in a cluster that had clients: the apply that
 * locks an application out often replaces the coordinators too.
 */
export class RefusedClients {
  private readonly events: EventLog;
  private readonly startedMs: number;
  private readonly clients = new Map<string, Client>();
  private seconds = 0;
  private causes: readonly Cause[] = [];

  constructor(events: EventLog, startedMs: number) {
    this.events = events;
    this.startedMs = startedMs;
  }

  /** The address is undefined if the connection has been lost. */
  record(address: string | undefined, outcome: ClientOutcome): void {
    if (address === undefined) return;
    let client = this.clients.get(address);
    if (client === undefined) {
      if (this.clients.size >= CLIENTS_MAX) return;
      client = { served: 0, token: 0, handshake: 0, isRegular: false, idleWindows: 0 };
      this.clients.set(address, client);
    }
    client[outcome]++;
  }

  /** Call it once a second. Returns the verdict on the last window. */
  check(wallMs: number): readonly Cause[] {
    this.seconds++;
    if (this.seconds % WINDOW_SECONDS === 0) {
      this.causes = this.judge(wallMs);
      this.beginWindow();
    }
    return this.causes;
  }

  private judge(wallMs: number): readonly Cause[] {
    const active = [...this.clients.values()].filter((client) => client.served + refusalsOf(client) > 0);
    const refused = new Set(active.filter((client) => refusalsOf(client) > client.served));
    const isMost = 2 * refused.size > active.length;
    const isSuccessor = this.seconds <= FIRST_WINDOWS * WINDOW_SECONDS && this.hadClientsAtStart;
    const areOthersServed = !isMost && sum(active, 'served') >= REQUESTS_MIN;
    for (const client of active) {
      // A client that is refused while the others work is a stray, also after they have gone idle.
      if (areOthersServed && refused.has(client)) client.isRegular = false;
      else client.isRegular ||= isSuccessor || client.served >= REQUESTS_MIN;
    }
    if (active.some(({ isRegular }) => isRegular)) this.tellSuccessors(wallMs);

    const all = [...refused];
    const [token, handshake] = [sum(all, 'token'), sum(all, 'handshake')];
    const isStray = all.length === 1 && !all.some(({ isRegular }) => isRegular);
    if (!isMost || isStray || token + handshake < REQUESTS_MIN) return [];
    const addresses = [...this.clients].flatMap(([address, client]) => (refused.has(client) ? address : []));
    const fields = { clients: all.length, addresses: addresses.slice(0, 5).join() };
    return [
      { afterSeconds: AFTER_SECONDS, text: token >= handshake ? TEXTS.token : TEXTS.handshake, fields },
    ];
  }

  private beginWindow(): void {
    for (const [address, client] of this.clients) {
      const idleWindows = client.served + refusalsOf(client) > 0 ? 0 : client.idleWindows + 1;
      if (client.isRegular && idleWindows * WINDOW_SECONDS * 1_000 < MEMORY_MS)
        this.clients.set(address, { served: 0, token: 0, handshake: 0, isRegular: true, idleWindows });
      else this.clients.delete(address);
    }
  }

  private get hadClientsAtStart(): boolean {
    const { events, startedMs } = this;
    return events.events.some(
      ({ kind, atMs }) => kind === HAS_CLIENTS && atMs < startedMs && startedMs - atMs < MEMORY_MS,
    );
  }

  private tellSuccessors(atMs: number): void {
    const last = this.events.last(STORY, atMs);
    if (last === undefined || Math.abs(atMs - last.atMs) >= STORY_EVERY_MS)
      this.events.record({ ...STORY, atMs, kind: HAS_CLIENTS, text: 'The cluster has clients.' });
  }
}
