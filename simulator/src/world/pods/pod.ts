import type { Identity } from '@circlet/shared/host/outbox.ts';
import type { LogEvent, Role } from '@circlet/shared/host/machine.ts';
import type { Prng } from '@circlet/shared/prng.ts';
import { type ClockSkew, Process } from '../process.ts';
import { type Frame, type Match, matches } from '../tap.ts';
import { CLUSTER, CLUSTER_MARK, type Surroundings } from './surroundings.ts';

/**
 * Where in its next turn a process dies: nothing of the turn survives, or all of it does and nothing is sent; or the power
 * fails while the commit is being synced, and what of it is on the disk is a matter of sectors.
 */
export type CrashPoint = 'beforeCommit' | 'afterCommit' | 'inCommit';

/** Thrown out of a turn that never ends because its process does. */
export class Crash extends Error {
  override name = 'Crash';
}

/** One life after another of what ships, in the host that ships. */
export abstract class Pod {
  abstract readonly role: Role;
  readonly id: string;
  /** Its identity; two pods with one name are a mistake that has to do no harm. */
  readonly name: string;
  process: Process | undefined;
  deaths = 0;
  diedMs = Number.NEGATIVE_INFINITY;
  protected readonly around: Surroundings;
  /** Where the turn under way ends it. */
  protected crashPoint: CrashPoint | undefined;
  private crashPlan: { readonly match: Match; readonly point: CrashPoint } | undefined;

  constructor(around: Surroundings, id: string, name: string) {
    this.around = around;
    this.id = id;
    this.name = name;
  }

  get isRunning(): boolean {
    return this.process?.isDead === false;
  }

  start(skew: ClockSkew): void {
    if (this.isRunning) throw new Error(`${this.id} is running`);
    this.note('start');
    this.process = new Process(this.around.time, skew);
    this.crashPoint = undefined;
    this.begin(this.process);
  }

  /** The process is gone, with all that was not committed; the bus knows at once that nobody listens. */
  crash(): void {
    this.note('crash');
    this.process?.end();
    this.deaths++;
    this.diedMs = this.around.time.nowMs;
    this.around.bus.unplug(this.id);
    this.ended();
  }

  /** SIGTERM: what has arrived is handled and answered. */
  stop(): void {
    this.note('stop');
    if (!this.isRunning) return;
    // One that hangs does not hear the signal, and is killed.
    if (this.process?.isFrozen === false) this.finish();
    this.crash();
  }

  /** Dies in the turn that handles the next frame of this kind. */
  crashOn(match: Match, point: CrashPoint): void {
    this.crashPlan = { match, point };
  }

  /** The crash that was planned will not come about; whether it has not until now. */
  forgetCrash(): boolean {
    const wasPlanned = this.crashPlan !== undefined || this.crashPoint !== undefined;
    this.crashPlan = this.crashPoint = undefined;
    return wasPlanned;
  }

  delivered(frame: Frame): void {
    if (this.crashPlan === undefined || !matches(this.crashPlan.match, frame)) return;
    this.crashPoint = this.crashPlan.point;
    this.crashPlan = undefined;
  }

  note(what: string): void {
    this.around.trace.add(this.around.time.nowMs, `${what} ${this.id}`);
  }

  protected abstract begin(process: Process): void;
  protected abstract finish(): void;
  protected abstract ended(): void;

  protected die(): never {
    const point = this.crashPoint;
    this.crashPoint = undefined;
    throw new Crash(point);
  }

  protected hostOptions(process: Process, identity: Identity) {
    const { bus, random, noticed } = this.around;
    return {
      identity,
      transport: bus.connect(this.id, this.role, this.name, process),
      clock: process.clock,
      scheduler: process.scheduler,
      notice: (notice: LogEvent) => noticed(this.id, notice),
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
