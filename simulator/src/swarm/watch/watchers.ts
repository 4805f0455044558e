import { must } from '@circlet/shared/assert.ts';
import type { AtomicLedger } from '../../checks/atomic/ledger.ts';
import { atomicKeyNamed } from '../../scenarios/atomic-calls.ts';
import { keyNamed } from '../../scenarios/story.ts';
import { type Seen, Watcher } from '../../scenarios/watcher.ts';
import type { ClientsOptions } from '../operation.ts';
import type { WatchStep } from '../plan.ts';
import { CopyChecks } from './copy-checks.ts';
import { describeSeen, EventChecks } from './event-checks.ts';

interface PlanWatcher {
  readonly name: string;
  readonly watcher: Watcher;
  /** A break that begins after `left` more events. */
  due: { readonly step: WatchStep; left: number } | undefined;
  hasStarted: boolean;
  isOnBreak: boolean;
}

/** Covers a dead stream, lost requests and a reset. */
const CATCH_UP_MS_MAX = 60_000;
const POLL_MS = 50;

/** The watchers of a plan. They leave, stall and resume as its steps say, and are checked against invariant 17. */
export class Watchers {
  /** The events that the watchers got, by kind. */
  readonly seen: Record<string, number> = {};
  private readonly options: ClientsOptions;
  private readonly events: EventChecks;
  private readonly copies: CopyChecks;
  private readonly watchers: readonly PlanWatcher[];

  constructor(options: ClientsOptions, atomicKeys: readonly AtomicLedger[]) {
    this.options = options;
    this.events = new EventChecks(options, atomicKeys);
    this.copies = new CopyChecks(options, atomicKeys);
    this.watchers = (options.plan.shape.watchers ?? []).map(({ name, isPrefix, isAtomic }, i) => {
      const range = { key: isAtomic ? atomicKeyNamed(name) : keyNamed(name), isPrefix };
      const watcher = new Watcher(options.story, range, (seen) => this.onSeen(each, seen));
      const each: PlanWatcher = {
        name: `watcher ${i + 1}`,
        watcher,
        due: undefined,
        hasStarted: false,
        isOnBreak: false,
      };
      return each;
    });
  }

  /** A watcher's first step opens its stream. A step that comes during a break is dropped. */
  act(step: WatchStep): void {
    const each = must(this.watchers[step.watcher], 'a watcher of the plan');
    if (!each.hasStarted) this.connect(each, step.via);
    else if (step.afterEvents > 0) each.due = { step, left: step.afterEvents };
    else this.takeBreak(each, step);
  }

  /** Brings every watcher back, and checks that its copy becomes the state of the owners, which are equal by now. */
  checkCaughtUp(): void {
    const { story, blame } = this.options;
    for (const each of this.watchers) {
      each.due = undefined;
      each.isOnBreak = false;
      if (each.watcher.isConnected) each.watcher.resume();
      else this.connect(each, 0);
    }
    const endMs = story.world.nowMs + CATCH_UP_MS_MAX;
    for (const { name, watcher } of this.watchers) {
      const fault = () =>
        this.copies.differenceOf(watcher) ??
        this.copies.missedResetOf(watcher) ??
        (watcher.isCurrent ? undefined : 'is not current');
      while (fault() !== undefined && story.world.nowMs < endMs) story.world.run(POLL_MS);
      if (fault() !== undefined) blame('I17', `${name} ${fault()}, long after the owners have converged`);
    }
  }

  private connect(each: PlanWatcher, via: number): void {
    const { coordinators } = this.options.story.world;
    const coordinator = must(coordinators[via % coordinators.length], 'a coordinator');
    this.options.narrate(`${each.name} watches through ${coordinator}`);
    each.hasStarted = true;
    each.watcher.connect(coordinator);
  }

  private takeBreak(each: PlanWatcher, { verb, forMs, via }: WatchStep): void {
    if (each.isOnBreak) return;
    this.options.narrate(`${each.name} ${verb}s for ${(forMs / 1000).toFixed(3)} s`);
    each.isOnBreak = true;
    if (verb === 'leave') each.watcher.disconnect();
    else each.watcher.pause();
    this.options.story.world.time.after(forMs, () => {
      if (!each.isOnBreak) return;
      each.isOnBreak = false;
      if (verb === 'leave') this.connect(each, via);
      else each.watcher.resume();
    });
  }

  private onSeen(each: PlanWatcher, seen: Seen): void {
    const { name, watcher, due } = each;
    if (seen.kind === 'change' || seen.kind === 'reset') {
      const kind = seen.kind === 'reset' ? `watch reset ${seen.reason}` : 'watch change';
      this.seen[kind] = (this.seen[kind] ?? 0) + 1;
    }
    if (seen.kind !== 'cursor') this.options.narrate(`${name} gets ${describeSeen(seen)}`);
    this.events.check(name, watcher, seen);
    if (seen.kind === 'synced') this.copies.onSynced(watcher);
    if (seen.kind === 'cursor' && seen.isCurrent) this.copies.checkCurrent(name, watcher);
    if (seen.kind === 'open' || due === undefined) return;
    due.left--;
    if (due.left > 0) return;
    each.due = undefined;
    this.takeBreak(each, due.step);
  }
}
