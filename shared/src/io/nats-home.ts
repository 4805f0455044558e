import type { NatsOptions } from './nats-dial.ts';
import type { ScoutPort } from './nats-scout.ts';
import { isMajority } from './nats-server-choice.ts';

interface ZonedLink {
  readonly server: string;
  readonly zone: string | undefined;
  pingMs(): Promise<number>;
}

export interface HomingPort<Link> extends Omit<ScoutPort<Link>, 'moveTo'> {
  /** Opens a second connection to the link's server, unless that fails. */
  visitAgain(link: Link): Promise<Link | undefined>;
  moveTo(link: Link, why: 'returned' | 'slow'): Promise<void>;
}

type Options = Pick<NatsOptions, 'servers' | 'name' | 'zone'>;

const TICK_MS = 1_000;
const LOOK_MS = 10_000;
/** How often a process asks again whether a server has appeared in its zone, once all servers have told theirs. */
const SEARCH_MS = 60_000;
/** How long a process stays away from its home. That grows with each return, in case the server keeps failing. */
const AWAY_MS = { min: 3_000, factor: 4, max: 600_000 } as const;
/** A server is far slower than another if its typical ping takes `times` as long, and `ms` more. */
const SLOWER = { times: 3, ms: 10 } as const;
/** The number of ticks whose pings decide whether to compare the servers. */
const RECENT_PINGS = 5;
/** The pings of a comparison. Their pause is no divisor of a CPU quota's period. */
const COMPARISON = { pings: 15, pauseMs: 37 } as const;

/** Returns the same server at every start. Processes with consecutive names get different ones. */
export function serverFor(name: string, servers: readonly string[]): string | undefined {
  const sum = Buffer.from(name).reduce((total, byte) => total + byte, 0);
  return servers.toSorted()[sum % servers.length];
}

/**
 * Returns the process to its home server: one in its own zone, or else the one that its name picks. Without that, the
 * restart of a server would move its processes away for good.
 *
 * It also leaves a server that is lastingly far slower than another, and does not return to it while that lasts. The
 * coordinator's verdict on nodes cannot help there, because all of them look equally slow.
 *
 * It only ever moves to a server through which all members answer that answer now. Leaving a server that has failed is the
 * job of the transport and the scout.
 */
export class Homing<Link extends ZonedLink> {
  private readonly options: Options;
  private readonly port: HomingPort<Link>;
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
  private pings: { readonly link: Link; readonly ms: number }[] = [];

  constructor(options: Options, port: HomingPort<Link>) {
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
    // Without jitter, the pings could all fall into the moments in which a throttled server runs.
    const ms = TICK_MS * (1 - Math.random() / 10);
    this.timer = setTimeout(() => void this.tick().then(() => this.schedule()), ms).unref();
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
    const mayBeSlow = (await this.mayBeSlow(link)) && nowMs - this.lookedMs >= LOOK_MS;
    if (isDue || mayBeSlow) await this.look(link, members, isDue);
  }

  /** Pings are also slow if this process is busy, so only a comparison can tell. */
  private async mayBeSlow(link: Link): Promise<boolean> {
    const earlier = this.pings.filter((ping) => ping.link === link).slice(1 - RECENT_PINGS);
    this.pings = [...earlier, { link, ms: await link.pingMs() }];
    return 2 * this.pings.filter(({ ms }) => ms > SLOWER.ms).length > RECENT_PINGS;
  }

  private async look(link: Link, members: readonly string[], mayReturn: boolean): Promise<void> {
    const { port } = this;
    this.lookedMs = port.nowMs();
    const visited = await port.visitOthers(link);
    const seen = new Set([link, ...visited].map(({ server }) => server));
    this.hasMissedServer = this.options.servers.some((server) => !seen.has(server));
    const lastHome = this.home;
    for (const { server, zone } of [link, ...visited]) this.zones.set(server, zone);
    const move = await this.choose(link, visited, mayReturn);
    const to = move !== undefined && (await this.isAsGood(move.to, link, members)) ? move.to : undefined;
    if (to?.server === this.home) this.seenMs.home = port.nowMs();
    if (to !== undefined && to.server === this.home && to.server === lastHome)
      this.awayMs = Math.min(AWAY_MS.max, AWAY_MS.factor * this.awayMs);
    await Promise.all(
      visited.map((other) => (move && other === to ? port.moveTo(other, move.why) : port.leave(other))),
    );
  }

  private async choose(
    link: Link,
    visited: readonly Link[],
    mayReturn: boolean,
  ): Promise<{ readonly to: Link; readonly why: 'returned' | 'slow' } | undefined> {
    if (visited.length === 0) return undefined;
    // A ping on the link in use would wait behind this process's own frames.
    const again = await this.port.visitAgain(link);
    const [hereMs = 0, ...othersMs] = await Promise.all([again ?? link, ...visited].map(typicalPingMs));
    if (again !== undefined) await this.port.leave(again);
    const fastestMs = Math.min(hereMs, ...othersMs);
    const isSlow = (ms = Infinity): boolean => ms > SLOWER.times * fastestMs + SLOWER.ms;
    const fast = visited.filter((_, i) => !isSlow(othersMs[i]));
    const home = fast.find(({ server }) => server === this.home);
    if (home !== undefined && mayReturn) return { to: home, why: 'returned' };
    const server = serverFor(
      this.options.name,
      fast.map((other) => other.server),
    );
    const to = isSlow(hereMs) ? fast.find((other) => other.server === server) : undefined;
    return to && { to, why: 'slow' };
  }

  private async isAsGood(other: Link, link: Link, members: readonly string[]): Promise<boolean> {
    const { port } = this;
    const [there, here] = await Promise.all([port.call(other, members), port.call(link, members)]);
    if (there === undefined || here === undefined || this.isStopped || port.current() !== link) return false;
    // A process that is cut off has lost frames, so the scout must move it.
    return isMajority(here, members) && [...here].every((name) => there.has(name));
  }
}

async function typicalPingMs(link: ZonedLink): Promise<number> {
  const pings: number[] = [];
  while (pings.length < COMPARISON.pings) {
    pings.push(await link.pingMs());
    await new Promise((wake) => setTimeout(wake, COMPARISON.pauseMs).unref());
  }
  return pings.toSorted((a, b) => a - b)[COMPARISON.pings >> 1] ?? Infinity;
}
