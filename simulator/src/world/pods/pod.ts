import type { Identity } from '@circlet/shared/host/outbox.ts';
import type { LogEvent, Role } from '@circlet/shared/host/machine.ts';
import type { Prng } from '@circlet/shared/prng.ts';
import { type ClockSkew, Process } from '../process.ts';
import { type Frame, type Match, matches } from '../tap.ts';
import { CLUSTER, CLUSTER_MARK, type PodEnv } from './pod-env.ts';

/**
 * Where a process dies in its next commit group:
 * - `beforeCommit`: nothing is stored.
 * - `afterCommit`: everything is stored, but nothing is sent.
 * - `inSync`: the same, but on a slow disk only at the end of the sync, so that the early dots have been sent.
 * - `inCommit`: the power fails during the sync, and any subset of the sectors is written.
 */
export type CrashPoint = 'beforeCommit' | 'afterCommit' | 'inSync' | 'inCommit';

/** Thrown to abort a commit group when its process crashes. */
export class Crash extends Error {
  override name = 'Crash';
}

/** A simulated pod: a sequence of boots of a production state machine in the production host. */
export abstract class Pod {
  abstract readonly role: Role;
  readonly id: string;
  /** The name in the cluster. Two pods with the same name are a misconfiguration that must do no harm. */
  readonly name: string;
  process: Process | undefined;
  deaths = 0;
  diedMs = Number.NEGATIVE_INFINITY;
  protected readonly env: PodEnv;
  /** Where the current commit group will crash. */
  protected crashPoint: CrashPoint | undefined;
  private crashPlan: { readonly match: Match; readonly point: CrashPoint } | undefined;

  constructor(env: PodEnv, id: string, name: string) {
    this.env = env;
    this.id = id;
    this.name = name;
  }

  get isRunning(): boolean {
    return this.process?.isDead === false;
  }

  start(skew: ClockSkew): void {
    if (this.isRunning) throw new Error(`${this.id} is running`);
    this.addToTrace('start');
    this.process = new Process(this.env.time, skew);
    this.crashPoint = undefined;
    this.boot(this.process);
  }

  /** Kills the process, losing uncommitted changes. The bus drops its subscriptions at once. */
  crash(): void {
    this.addToTrace('crash');
    this.process?.end();
    this.deaths++;
    this.diedMs = this.env.time.nowMs;
    this.env.bus.unplug(this.id);
    this.onExit();
  }

  /** Sends SIGTERM: the pod handles the events that have arrived and exits. */
  stop(): void {
    this.addToTrace('stop');
    if (!this.isRunning) return;
    // A frozen process cannot handle the signal and is killed.
    if (this.process?.isFrozen === false) this.shutDown();
    this.crash();
  }

  /** Arms a crash in the commit group that handles the next matching frame. */
  crashOn(match: Match, point: CrashPoint): void {
    this.crashPlan = { match, point };
  }

  /** Disarms a crash that `crashOn` armed. Returns whether it was still pending. */
  disarmCrash(): boolean {
    const wasPlanned = this.crashPlan !== undefined || this.crashPoint !== undefined;
    this.crashPlan = this.crashPoint = undefined;
    return wasPlanned;
  }

  onDelivery(frame: Frame): void {
    if (this.crashPlan === undefined || !matches(this.crashPlan.match, frame)) return;
    this.crashPoint = this.crashPlan.point;
    this.crashPlan = undefined;
  }

  addToTrace(label: string): void {
    this.env.trace.add(this.env.time.nowMs, `${label} ${this.id}`);
  }

  protected abstract boot(process: Process): void;
  protected abstract shutDown(): void;
  protected abstract onExit(): void;

  protected die(): never {
    const point = this.crashPoint;
    this.crashPoint = undefined;
    throw new Crash(point);
  }

  protected hostOptions(process: Process, identity: Identity) {
    const { bus, random, onLog } = this.env;
    return {
      identity,
      transport: bus.connect(this.id, this.role, this.name, process),
      clock: process.clock,
      scheduler: process.scheduler,
      log: (entry: LogEvent) => onLog(this.id, entry),
      newBoot: () => newBoot(random),
    };
  }
}

export function identityOf(role: Role, name: string, random: Prng): Identity {
  return { cluster: CLUSTER, clusterMark: CLUSTER_MARK, role, name, boot: newBoot(random) };
}

function newBoot(random: Prng): string {
  return Array.from({ length: 11 }, () => BOOT_LETTERS.charAt(random.u32() % 64)).join('');
}

const BOOT_LETTERS = 'ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_';
