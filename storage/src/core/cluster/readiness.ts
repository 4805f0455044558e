import type { Ring } from '@circlet/shared/ring/topology.ts';
import { after, log, send, type Cycle } from '../effects.ts';
import type { MarkWait } from './mark-wait.ts';
import type { SplitBrainGuard } from './split-brain-guard.ts';

const PROBE_RETRY_MS = 100;
/** The longest wait for a peer: the only survivor of a cluster-wide outage must still become ready. */
const PEER_WAIT_MS = 2_000;

/**
 * Decides whether this node may serve requests: it must be a member, be allowed to act on its topology
 * ({@link SplitBrainGuard}), and be reachable through the bus.
 *
 *    connected --own heartbeat came back through the bus--> self-reachable --message from a peer, or 2 s passed--> reachable
 *
 * A starting node also waits for its peers to tell it whether its disk is an older copy ({@link MarkWait}).
 */
export class Readiness {
  isConnected = false;
  /** The current or most recent cycle: readiness is also queried between events. */
  private readonly cycle: Cycle;
  private readonly self: string;
  private readonly guard: SplitBrainGuard;
  private readonly markWait: MarkWait;
  private readonly peerWaitMs: number;
  private ring: Ring | undefined;
  private isMember = false;
  /** When our heartbeat to ourselves was first acknowledged on this connection. */
  private selfAckMs: number | undefined;
  private hasPeerMessage = false;
  private isOpen = true;
  private wasReady = false;

  constructor(
    cycle: Cycle,
    self: string,
    guard: SplitBrainGuard,
    markWait: MarkWait,
    peerWaitMs = PEER_WAIT_MS,
  ) {
    this.peerWaitMs = peerWaitMs;
    this.cycle = cycle;
    this.self = self;
    this.guard = guard;
    this.markWait = markWait;
  }

  get ready(): boolean {
    const { isConflicted, isOfFormerCluster } = this.guard;
    return (
      this.isMember &&
      this.isOpen &&
      this.isConnected &&
      this.isReachable &&
      !isConflicted &&
      !isOfFormerCluster
    );
  }

  /** The individual conditions of readiness, for the health endpoint. */
  get checks(): Readonly<Record<string, boolean>> {
    return {
      topology: this.ring !== undefined,
      member: this.isMember,
      sorted: this.isOpen,
      bus: this.isConnected,
      echo: this.isReachable,
      consistent: !this.guard.isConflicted,
      current: !this.guard.isOfFormerCluster,
    };
  }

  private get isReachable(): boolean {
    if (this.selfAckMs === undefined || (this.isMember && !this.markWait.isOver)) return false;
    const isAlone = this.ring?.topology.members.length === 1;
    return isAlone || this.hasPeerMessage || this.cycle.now.monoMs - this.selfAckMs >= this.peerWaitMs;
  }

  adopt(ring: Ring, isMember: boolean): void {
    this.ring = ring;
    this.isMember = isMember;
    this.probeSelf();
  }

  /**
   * Pass false while the rows restored from a backup have not been sorted out, which keeps the node unready.
   */
  setOpen(isOpen: boolean): void {
    this.isOpen = isOpen;
    this.logIfChanged();
  }

  bus(isUp: boolean): void {
    this.isConnected = isUp;
    this.selfAckMs = undefined;
    this.hasPeerMessage = false;
    this.logIfChanged();
  }

  /**
   * Sends a heartbeat to ourselves, to prove that our subscriptions receive messages. A connection alone does
   * not prove that.
   */
  probeSelf(): void {
    const { effects, now } = this.cycle;
    if (!this.isConnected || this.ring === undefined) return;
    const self = { role: 'storage' as const, name: this.self };
    effects.push(send(self, { kind: 'heartbeat', id: 0, sentMs: Math.floor(now.monoMs) }));
    effects.push(after(PROBE_RETRY_MS, { kind: 'readiness' }));
  }

  onSelfHeartbeatAck(): void {
    this.selfAckMs ??= this.cycle.now.monoMs;
    this.logIfChanged();
  }

  onPeerMessage(): void {
    this.hasPeerMessage = true;
    this.logIfChanged();
  }

  check(): void {
    if (this.selfAckMs === undefined) this.probeSelf();
    else if (!this.isReachable) this.cycle.effects.push(after(PROBE_RETRY_MS, { kind: 'readiness' }));
    this.logIfChanged();
  }

  /** Logs `ready` or `not_ready` if readiness has changed. */
  logIfChanged(): void {
    const { ready } = this;
    if (ready === this.wasReady) return;
    this.wasReady = ready;
    this.cycle.effects.push(log('info', ready ? 'ready' : 'not_ready'));
  }
}
