import type { Address } from '@circlet/shared/host/machine.ts';
import type { HeartbeatAck } from '@circlet/shared/protocol/heartbeat.ts';
import { CLOCK_ERROR_MS } from '@circlet/shared/protocol/limits.ts';
import { ClockOffset, type Offset } from './clock-offset.ts';
import { Latencies } from './latency.ts';

/**
 * What this coordinator knows of one storage pod, from its own exchanges with it: reachability is judged by who must
 * reach it. Signals, fastest first: the bus finds no subscriber (milliseconds), a request goes unanswered, echoes stop.
 * None of them means "dead": each means "use another one now", until the pod is heard again.
 */
export class NodeView {
  readonly name: string;
  readonly reads = new Latencies();
  readonly writes = new Latencies();
  readonly clock = new ClockOffset();
  /** The process we talk to; undefined until it was heard, or after it was replaced. */
  boot: string | undefined;
  pulse: HeartbeatAck | undefined;
  heardMs = Number.NEGATIVE_INFINITY;
  echoSentMs = Number.NEGATIVE_INFINITY;
  /** The bus said that nobody listens there: true within milliseconds of a crash, wrong just after a start. */
  private missing = false;
  /** A request went unanswered, with nothing heard since. */
  private silent = false;
  /** When the first of the requests was sent that were given up since it was heard. */
  private unansweredMs = Number.POSITIVE_INFINITY;
  private readonly bus: { readonly heardMs: number };

  /** `bus`: when any storage pod was last heard. */
  constructor(name: string, bus = { heardMs: Number.POSITIVE_INFINITY }) {
    this.name = name;
    this.bus = bus;
  }

  get address(): Address {
    return { role: 'storage', name: this.name, boot: this.boot };
  }

  /** Whether to send it work: known, in step with our clock, ready, heard lately, and not just found missing. */
  isUsable(nowMs: number): boolean {
    return this.isReachable(nowMs) && this.pulse?.ready === true;
  }

  isReachable(nowMs: number): boolean {
    return (
      !this.missing &&
      (!this.silent || this.isInDoubt) &&
      this.boot !== undefined &&
      this.clock.best !== undefined &&
      nowMs - this.heardMs < SILENCE_MS
    );
  }

  /** It left a request unanswered, and no other pod was heard since: the bus may have paused, and then no pod is a better choice. */
  get isInDoubt(): boolean {
    return Number.isFinite(this.unansweredMs) && this.bus.heardMs < this.unansweredMs + UNANSWERED_MS / 2;
  }

  isWritable(nowMs: number): boolean {
    return this.isUsable(nowMs) && this.pulse?.writable === true;
  }

  /** Whether a last resort may ask it: a pod that was only reported missing answers, or is missing again, at once. */
  isWorthAsking(nowMs: number): boolean {
    return (
      this.boot !== undefined && this.clock.best !== undefined && (this.missing || this.isReachable(nowMs))
    );
  }

  /** Why it is sent no work, in the order in which one finds out; undefined when it is. */
  whyNot(nowMs: number, isWrite: boolean): WhyNot | undefined {
    if (this.missing) return 'missing';
    if (!this.isReachable(nowMs)) return 'silent';
    if (this.pulse?.ready !== true) return 'not_ready';
    return isWrite && !this.pulse.writable ? 'read_only' : undefined;
  }

  get isMissing(): boolean {
    return this.missing;
  }

  /** Skip it until an echo comes back. */
  undelivered(): void {
    this.missing = true;
  }

  /**
   * A request sent at `sentMs` was given up. That a client with a short timeout does not wait says nothing to the others: a
   * pod that is only slower than that must not look dead to them. One that has left requests unanswered for longer does,
   * however short each was waited for.
   */
  unanswered(sentMs: number, nowMs: number): void {
    if (this.heardMs >= sentMs) return;
    this.unansweredMs = Math.min(this.unansweredMs, sentMs);
    if (nowMs - this.unansweredMs >= UNANSWERED_MS) this.silent = true;
  }

  heard(boot: string, nowMs: number): void {
    this.heardMs = nowMs;
    this.silent = false;
    this.unansweredMs = Number.POSITIVE_INFINITY;
    if (boot === this.boot) return;
    // A new process has a new clock, and nothing that was sent to the old one will be done.
    this.boot = boot;
    this.clock.forget();
    this.pulse = undefined;
  }

  /** True when its clock jumped. */
  heartbeatAck(pulse: HeartbeatAck, nowMs: number): boolean {
    this.pulse = pulse;
    this.missing = false;
    this.silent = false;
    return this.clock.add(pulse.sentMs, pulse.monoMs, nowMs);
  }

  /** A moment of ours in its clock, late by the error rather than early: in doubt the work is done. */
  inItsClock(ms: number): number {
    const best = this.clock.best;
    if (best === undefined) return 0;
    return Math.max(0, Math.ceil(ms + best.offsetMs + best.errorMs));
  }

  /**
   * Its wall clock minus our monotonic clock. The last echo gives the distance between its two clocks, which no delay can
   * falsify, and the quickest of the last echoes gives that between its monotonic clock and ours.
   */
  get wallClock(): Offset | undefined {
    const { pulse, clock } = this;
    if (pulse === undefined || clock.best === undefined) return undefined;
    // Both of its readings are whole milliseconds.
    return { offsetMs: pulse.wallMs - pulse.monoMs + clock.best.offsetMs, errorMs: clock.best.errorMs + 1 };
  }

  /** Whether deadlines reach it late by less than what receivers allow for. */
  get isInStep(): boolean {
    const best = this.clock.best;
    return best !== undefined && 2 * best.errorMs < CLOCK_ERROR_MS;
  }

  echoDue(nowMs: number): boolean {
    const every = this.isUsable(nowMs) && this.heardMs >= this.echoSentMs ? ECHO_MS : ECHO_RETRY_MS;
    return nowMs - this.echoSentMs >= every - 1;
  }
}

/** `missing`: the bus knows nobody of that name. `silent`: not heard lately, or never. */
export type WhyNot = 'missing' | 'silent' | 'not_ready' | 'read_only';

/** The pulse of the cluster: cheap enough to be idle, quick enough that a hung pod is noticed within three. */
const ECHO_MS = 1_000;
/** A pod that is missing, or has not answered the last echo, is asked more often, so that it serves again soon after it is back. */
export const ECHO_RETRY_MS = 200;
const SILENCE_MS = 2_500;
/** A quarter of the shortest timeout that programs use; round trips in one region take a few milliseconds. */
const UNANSWERED_MS = 250;
