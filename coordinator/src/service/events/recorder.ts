import { storyOf } from '@circlet/shared/diagnostics/event-log.ts';
import type { DiagnosticsPort } from '../port.ts';
import { type ClusterCondition, conditionsOf } from './conditions.ts';

export const RECORDER_TICK_MS = 500;
/** How often a node is asked while the coordinator has nothing new for it. */
const IDLE_TICKS = 10;
/** How long to wait for a node's answer. */
const SILENT_TICKS = 60;
/** After a pause this long, the coordinator takes nodes for silent although it was the one that did not listen. */
const PAUSE_MS = 1_500;
/** The nodes have answered a heartbeat by then. */
const AFTER_PAUSE_TICKS = 6;

interface Peer {
  /** Of the events that the node last had, or declined. Undefined while it owes an answer. */
  readonly digest?: number;
  readonly dueTick: number;
}

/** Records the changes in a coordinator's view as events, and merges its events with those of each node. */
export class EventRecorder {
  private readonly port: DiagnosticsPort;
  private readonly seen = new Map<string, string>();
  private readonly peers = new Map<string, Peer>();
  private ticks = 0;
  private tickedMs = Number.POSITIVE_INFINITY;
  private viewTrustedFromTick = 0;
  /** A new coordinator first asks what is on record, or it would report old trouble as new. */
  private hasAsked = false;

  constructor(port: DiagnosticsPort) {
    this.port = port;
  }

  async tick(wallMs: number): Promise<void> {
    const { cluster, name } = this.port;
    this.ticks++;
    if (wallMs - this.tickedMs >= PAUSE_MS) this.viewTrustedFromTick = this.ticks + AFTER_PAUSE_TICKS;
    this.tickedMs = wallMs;
    const mayRecord = this.hasAsked && this.ticks >= this.viewTrustedFromTick;
    // A millisecond apart, so that a cause sorts before its effect.
    let atMs = wallMs;
    for (const condition of mayRecord ? conditionsOf(cluster, name) : []) {
      const { isNormal: _, ...event } = condition;
      if (this.isNews(condition, wallMs)) this.port.events.record({ atMs: atMs++, ...event });
      this.seen.set(storyOf(condition), condition.text);
    }
    await Promise.all(
      (cluster.ring?.topology.members ?? []).map((member) => this.exchange(member.name, wallMs)),
    );
  }

  /** Compares with this coordinator's own last view, so that two with different views do not take turns. */
  private isNews(condition: ClusterCondition, wallMs: number): boolean {
    const recorded = this.port.events.last(condition, wallMs);
    if (condition.atMs !== undefined) return condition.atMs > (recorded?.atMs ?? 0);
    const before = this.seen.get(storyOf(condition)) ?? recorded?.text;
    return before === undefined ? !condition.isNormal : before !== condition.text;
  }

  private async exchange(node: string, wallMs: number): Promise<void> {
    const { events: log, cluster } = this.port;
    if (!cluster.connected || !cluster.node(node).reachable) {
      this.peers.delete(node);
      return;
    }
    const { digest = log.digest, dueTick = 0 } = this.peers.get(node) ?? {};
    if (digest === log.digest && this.ticks < dueTick) return;
    this.peers.set(node, { dueTick: this.ticks + SILENT_TICKS });
    const events = digest === log.digest ? [] : log.events;
    const offered = log.digest;
    const response = await this.port.inquire(node, { kind: 'eventsRequest', digest: offered, events });
    this.hasAsked = true;
    if (response.kind !== 'eventsResponse') return;
    log.merge(response.events, wallMs);
    // A node with another clock may keep other events. Offering the same ones at every tick would not change that.
    const isSettled = events.length > 0 && log.digest === offered;
    this.peers.set(node, { digest: isSettled ? offered : response.digest, dueTick: this.ticks + IDLE_TICKS });
  }
}
