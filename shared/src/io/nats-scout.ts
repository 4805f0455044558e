import type { BusSplit } from '../host/ports.ts';
import type { NatsOptions } from './nats-dial.ts';
import { isMajority, ServerChoice, type Side, splitOf, type Survey } from './nats-server-choice.ts';

/** What a scout needs from the transport. */
export interface ScoutPort<Link> {
  members(): readonly string[] | undefined;
  current(): Link | undefined;
  /** Returns which of the nodes answer through the link, or undefined if its server does not respond. */
  call(link: Link, names: readonly string[] | undefined): Promise<Side | undefined>;
  /** Connects to the other servers. The scout moves to, or leaves, each link. */
  visitOthers(here: Link): Promise<readonly Link[]>;
  moveTo(link: Link): Promise<void>;
  leave(link: Link): Promise<void>;
  nameOf(link: Link): string;
  nowMs(): number;
}

const PAUSE_MS = 1_000;
/** Bounds the traffic of a healthy cluster. On the smaller side of a split, all of six rarely answer. */
const SAMPLE = 6;
/** How often a coordinator that reaches a majority looks at the other servers, to report a split. */
const REPORT_AMISS_MS = 3_000;
const REPORT_MS = 30_000;

/**
 * Moves a process to another NATS server when its own is cut off from the storage nodes. The connection does
 * not show that, because a server that has lost its routes still answers pings. So the scout calls the
 * members: it sends them a heartbeat, and notes which of them answer.
 *
 * Suppose that server 1 loses its routes while a coordinator and node A use it, and nodes B to E use server
 * 2. The coordinator's scout finds that only A answers, which is no majority. It opens a second connection,
 * to server 2, and calls the members through that. Four answer there, so {@link ServerChoice} decides to
 * move, and the scout makes that connection the process's own. If B to E had crashed instead, they would not
 * answer through any server, and the process would stay. The scout looks before it leaves, so the process
 * never tries a worse server.
 *
 *     each second, call some members --one is silent--> call all --no majority--> call all through each other server
 */
export class Scout<Link> {
  /** The result of the last survey. Only a coordinator keeps it current. */
  split: BusSplit | undefined;
  private readonly options: Pick<NatsOptions, 'role' | 'name' | 'log'>;
  private readonly port: ScoutPort<Link>;
  private readonly choice: ServerChoice;
  private readonly self: string | undefined;
  private timer: NodeJS.Timeout | undefined;
  private isStopped = false;
  private sampled = 0;
  /** The members that missed the last full call. Calling them again would lead to a full call every second. */
  private silent: readonly string[] = [];
  private surveyedMs: number;
  private loggedServers = '';

  constructor(options: Pick<NatsOptions, 'role' | 'name' | 'log'>, port: ScoutPort<Link>) {
    this.options = options;
    this.port = port;
    this.self = options.role === 'storage' ? options.name : undefined;
    this.choice = new ServerChoice(this.self);
    this.surveyedMs = port.nowMs() - REPORT_AMISS_MS;
    this.schedule();
  }

  stop(): void {
    this.isStopped = true;
    clearTimeout(this.timer);
  }

  private schedule(): void {
    if (this.isStopped) return;
    this.timer = setTimeout(() => void this.look().then(() => this.schedule()), PAUSE_MS).unref();
  }

  private async look(): Promise<void> {
    const { port } = this;
    const link = port.current();
    const members = port.members();
    if (link === undefined) return;
    const heard = members?.filter((name) => !this.silent.includes(name)) ?? [];
    if (
      heard.length > SAMPLE &&
      isMajority(new Set(heard), members) &&
      !this.isReportDue(this.silent.length > 0)
    ) {
      const sample = this.nextSample(heard);
      if ((await port.call(link, sample))?.size === sample.length) return this.choice.reset();
    }
    const before = await this.callOwn(link, members);
    if (before === undefined) return;
    this.silent = members?.filter((name) => !before.has(name)) ?? [];
    if (isMajority(before, members) && !this.isReportDue(before.size < (members?.length ?? 0)))
      return this.choice.reset();
    const visited = await port.visitOthers(link);
    const survey = await this.survey(link, visited, members, before);
    const better = survey && this.choice.choose(survey, port.nowMs());
    if (survey !== undefined) this.report(survey);
    await Promise.all(visited.map((other) => (other === better ? port.moveTo(other) : port.leave(other))));
    // The stranded members are now on this side.
    if (better !== undefined && port.current() === better) this.split &&= { ...this.split, stranded: [] };
  }

  private isReportDue(isAnySilent: boolean): boolean {
    const everyMs = isAnySilent || this.split !== undefined ? REPORT_AMISS_MS : REPORT_MS;
    return this.self === undefined && this.port.nowMs() - this.surveyedMs >= everyMs;
  }

  private nextSample(members: readonly string[]): readonly string[] {
    const first = this.sampled % members.length;
    this.sampled += SAMPLE;
    return [...members, ...members].slice(first, first + SAMPLE);
  }

  /** A member is on its own side, however busy it is. */
  private async callOwn(link: Link, members: readonly string[] | undefined): Promise<Side | undefined> {
    const self = members?.filter((name) => name === this.self) ?? [];
    const answered = await this.port.call(
      link,
      members?.filter((name) => name !== this.self),
    );
    return answered && new Set([...answered, ...self]);
  }

  /** Returns undefined if the process's own server failed meanwhile. */
  private async survey(
    link: Link,
    visited: readonly Link[],
    members: readonly string[] | undefined,
    before: Side,
  ): Promise<Survey<Link> | undefined> {
    // A slow node's answer counts for whichever call it arrives in, so the own server is called at the same time.
    const [during, ...sides] = await Promise.all([
      visited.length === 0 ? before : this.callOwn(link, members),
      ...visited.map((other) => this.port.call(other, members)),
    ]);
    const others = new Map<Link, Side>();
    for (const [i, other] of visited.entries()) if (sides[i] !== undefined) others.set(other, sides[i]);
    const after = others.size === 0 ? before : await this.callOwn(link, members);
    if (after === undefined || this.isStopped || this.port.current() !== link) return undefined;
    return { members, before, after: new Set([...after, ...(during ?? [])]), others };
  }

  private report(survey: Survey<Link>): void {
    this.surveyedMs = this.port.nowMs();
    const { servers, stranded } = splitOf(survey);
    const names = servers
      .map((link) => this.port.nameOf(link))
      .toSorted()
      .join();
    this.split = servers.length === 0 ? undefined : { servers: servers.length, stranded };
    const own = this.port.current();
    if (names !== '' && names !== this.loggedServers && own !== undefined) {
      const fields = { server: this.port.nameOf(own), cutOffFrom: names };
      this.options.log?.({ level: 'warn', event: 'nats_split', fields });
    }
    this.loggedServers = names;
  }
}
