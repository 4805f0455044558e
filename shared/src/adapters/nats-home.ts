import type { NatsOptions } from './nats-dial.ts';
import type { ScoutPort } from './nats-scout.ts';
import { isMajority } from './nats-server-choice.ts';

interface ZonedLink {
  readonly server: string;
  readonly zone: string | undefined;
}

type Options = Pick<NatsOptions, 'servers' | 'name' | 'zone'>;

const TICK_MS = 1_000;
const LOOK_MS = 10_000;
/** How often a process asks again whether a server has appeared in its zone, once all servers have told theirs. */
const SEARCH_MS = 60_000;
/** How long a process stays away from its home. That grows with each return, in case the server keeps failing. */
const AWAY_MS = { min: 3_000, factor: 4, max: 600_000 } as const;

/** Returns the same server at every start. Processes with consecutive names get different ones. */
export function serverFor(name: string, servers: readonly string[]): string | undefined {
  const sum = Buffer.from(name).reduce((total, byte) => total + byte, 0);
  return servers.toSorted()[sum % servers.length];
}

/**
 * Returns the process to its home server: one in its own zone, or else the one that its name picks. Without that, the
 * restart of a server would move its processes away for good.
 *
 * It only ever moves to a server through which all members answer that answer now. Leaving a bad server is the job of
 * the transport and the scout.
 */
export class Homing<Link extends ZonedLink> {
  private readonly options: Options;
  private readonly port: ScoutPort<Link>;
  /** The zone that each address has last told. */
  private readonly zones = new Map<string, string | undefined>();
  private timer: NodeJS.Timeout | undefined;
  private isStopped = false;
  private awayMs: number = AWAY_MS.min;
  /** When the process was last seen at home, and away from it. */
  private readonly seenMs: Record<'home' | 'away', number>;
  private lookedMs = Number.NEGATIVE_INFINITY;
  /** A server was away at the last look. It may come back in this zone, wherever it was before. */
  private hasMissedServer = false;

  constructor(options: Options, port: ScoutPort<Link>) {
    this.options = options;
    this.port = port;
    this.seenMs = { home: port.nowMs(), away: port.nowMs() };
    this.schedule();
  }

  stop(): void {
    this.isStopped = true;
    clearTimeout(this.timer);
  }

  private schedule(): void {
    if (this.isStopped || this.options.servers.length < 2) return;
    this.timer = setTimeout(() => void this.tick().then(() => this.schedule()), TICK_MS).unref();
  }

  private get nearServers(): readonly string[] {
    const { servers, zone } = this.options;
    return servers.filter((server) => zone !== undefined && this.zones.get(server) === zone);
  }

  private get home(): string | undefined {
    const { nearServers, options } = this;
    return serverFor(options.name, nearServers.length > 0 ? nearServers : options.servers);
  }

  private async tick(): Promise<void> {
    const { port, seenMs } = this;
    const link = port.current();
    const members = port.members();
    if (link === undefined || members === undefined) return;
    this.zones.set(link.server, link.zone);
    const nowMs = port.nowMs();
    const isHome = link.server === this.home;
    seenMs[isHome ? 'home' : 'away'] = nowMs;
    if (nowMs - seenMs.away >= AWAY_MS.max) this.awayMs = AWAY_MS.min;
    const isSearching = this.options.zone !== undefined && this.nearServers.length === 0;
    const isDue = isHome
      ? isSearching && nowMs - this.lookedMs >= (this.hasMissedServer ? LOOK_MS : SEARCH_MS)
      : nowMs - seenMs.home >= this.awayMs && nowMs - this.lookedMs >= LOOK_MS;
    if (isDue) await this.look(link, members);
  }

  private async look(link: Link, members: readonly string[]): Promise<void> {
    const { port } = this;
    this.lookedMs = port.nowMs();
    const visited = await port.visitOthers(link);
    const seen = new Set([link, ...visited].map(({ server }) => server));
    this.hasMissedServer = this.options.servers.some((server) => !seen.has(server));
    const lastHome = this.home;
    for (const { server, zone } of visited) this.zones.set(server, zone);
    const home = visited.find(({ server }) => server === this.home);
    const isReturning = home !== undefined && (await this.isAsGood(home, link, members));
    if (isReturning) this.seenMs.home = port.nowMs();
    if (isReturning && home.server === lastHome)
      this.awayMs = Math.min(AWAY_MS.max, AWAY_MS.factor * this.awayMs);
    await Promise.all(
      visited.map((other) => (isReturning && other === home ? port.moveTo(other) : port.leave(other))),
    );
  }

  private async isAsGood(home: Link, link: Link, members: readonly string[]): Promise<boolean> {
    const { port } = this;
    const [there, here] = await Promise.all([port.call(home, members), port.call(link, members)]);
    if (there === undefined || here === undefined || this.isStopped || port.current() !== link) return false;
    // A process that is cut off has lost frames, so the scout must move it.
    return isMajority(here, members) && [...here].every((name) => there.has(name));
  }
}
