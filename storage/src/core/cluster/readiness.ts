import type { Ring } from '@circlet/shared/ring/topology.ts';
import { after, log, send, type Step } from '../effects.ts';
import type { SplitBrainGuard } from './split-brain-guard.ts';

const ECHO_RETRY_MS = 100;
/** A survivor of a whole-cluster outage must not wait for peers that are gone. */
const PEER_ECHO_WAIT_MS = 2_000;

/**
 * Whether this pod is to be sent work: it is a member, may act on its topology ({@link SplitBrainGuard}), and is reached.
 *
 *     connected --our own echo came back through the bus--> reached by ourselves --by a peer, or 2 s passed--> reached
 */
export class Readiness {
  isConnected = false;
  /** It is asked at any time: that of the last event. */
  private readonly step: Step;
  private readonly self: string;
  private readonly standing: SplitBrainGuard;
  private readonly peerWaitMs: number;
  private ring: Ring | undefined;
  private isMember = false;
  /** When our own echo came back. */
  private echoedAtMs: number | undefined;
  private peerHeard = false;
  private isOpen = true;
  private wasReady = false;

  constructor(step: Step, self: string, standing: SplitBrainGuard, peerWaitMs = PEER_ECHO_WAIT_MS) {
    this.peerWaitMs = peerWaitMs;
    this.step = step;
    this.self = self;
    this.standing = standing;
  }

  get ready(): boolean {
    const { isConflicted, isFormer } = this.standing;
    return this.isMember && this.isOpen && this.isConnected && this.hasEcho && !isConflicted && !isFormer;
  }

  /** All that it takes, for the health endpoint. */
  get checks(): Readonly<Record<string, boolean>> {
    return {
      topology: this.ring !== undefined,
      member: this.isMember,
      sorted: this.isOpen,
      bus: this.isConnected,
      heartbeat: this.hasEcho,
      consistent: !this.standing.isConflicted,
      current: !this.standing.isFormer,
    };
  }

  private get hasEcho(): boolean {
    if (this.echoedAtMs === undefined) return false;
    const isAlone = this.ring?.topology.members.length === 1;
    return isAlone || this.peerHeard || this.step.now.monoMs - this.echoedAtMs >= this.peerWaitMs;
  }

  adopt(ring: Ring, isMember: boolean): void {
    this.ring = ring;
    this.isMember = isMember;
    this.proveReach();
  }

  /** False while what a backup has brought is not sorted. */
  open(isOpen: boolean): void {
    this.isOpen = isOpen;
    this.observe();
  }

  bus(isUp: boolean): void {
    this.isConnected = isUp;
    this.echoedAtMs = undefined;
    this.peerHeard = false;
    this.observe();
  }

  /** An echo to ourselves: what we subscribed to is reachable through the bus, not only connected to it. */
  proveReach(): void {
    const { effects, now } = this.step;
    if (!this.isConnected || this.ring === undefined) return;
    const self = { role: 'storage' as const, name: this.self };
    effects.push(send(self, { kind: 'heartbeat', id: 0, sentMs: Math.floor(now.monoMs) }));
    effects.push(after(ECHO_RETRY_MS, { kind: 'readiness' }));
  }

  heartbeatAck(): void {
    this.echoedAtMs ??= this.step.now.monoMs;
    this.observe();
  }

  heardPeer(): void {
    this.peerHeard = true;
    this.observe();
  }

  check(): void {
    if (this.echoedAtMs === undefined) this.proveReach();
    else if (!this.hasEcho) this.step.effects.push(after(ECHO_RETRY_MS, { kind: 'readiness' }));
    this.observe();
  }

  /** Says so when it has changed. */
  observe(): void {
    const { ready } = this;
    if (ready === this.wasReady) return;
    this.wasReady = ready;
    this.step.effects.push(log('info', ready ? 'ready' : 'not_ready'));
  }
}
