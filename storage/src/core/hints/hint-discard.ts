import type { LossAsk, LossTold } from '@circlet/shared/protocol/hint-discard.ts';
import { log, type Step } from '../effects.ts';
import type { HintLedger, HintObserver } from './hint-ledger.ts';
import type { Locator, Store } from '../store/store.ts';

/**
 * Hints that an operator gives up: the only ones that go undelivered (protocol.md, rule 6). What goes is what was shown, so a
 * hint that was written to since stays. Each question discards a step's worth and nothing runs in between, so whoever stops
 * asking stops the loss; what was shown is forgotten with the life of the pod, and with the topology that says who is owed what.
 */
export class HintLoss {
  private readonly store: Store;
  private hints: HintLedger | undefined;
  private look: Look | undefined;
  private lastLook: number;

  constructor(store: Store, firstLook: number) {
    this.store = store;
    this.lastLook = firstLook;
  }

  adopt(hints: HintLedger): void {
    this.hints = hints;
    this.look = undefined;
    hints.observer = undefined;
  }

  asked(step: Step, { id, target, look: of }: LossAsk): LossTold {
    const { hints, look } = this;
    const told = { id, look: of ?? 0, keys: 0, bytes: 0, oldestAgeMs: 0 };
    if (hints === undefined) return { ...told, status: 'outdated' };
    if (of === undefined) return { ...told, ...this.show(step, hints, target) };
    if (look?.id !== of || look.target !== target || look.isOverfull) return { ...told, status: 'outdated' };
    if (this.store.readOnly) return { ...told, status: 'read_only' };
    if (!look.isDone) discard(step, hints, look);
    const { isDone, keys, bytes } = look;
    return { ...told, status: isDone ? 'lost' : 'losing', keys, bytes };
  }

  private show({ now }: Step, hints: HintLedger, target: string): Omit<LossTold, 'id'> {
    const look = new Look(++this.lastLook, target);
    this.look = look;
    hints.observer = look;
    const owed = hints.owed.find((of) => of.target === target);
    const { keys, bytes, oldestAtMs } = owed ?? { keys: 0, bytes: 0, oldestAtMs: now.wallMs };
    const oldestAgeMs = Math.max(0, Math.floor(now.wallMs - oldestAtMs));
    return { status: 'shown', look: look.id, keys, bytes, oldestAgeMs };
  }
}

/** What an operator was shown, and how much of it is gone. */
class Look implements HintObserver {
  readonly id: number;
  readonly target: string;
  keys = 0;
  bytes = 0;
  reached: Locator | undefined;
  isDone = false;
  /** Places of hints that were written to since. Two in one place are as rare as a collision, and both stay. */
  private readonly written = new Set<number>();

  constructor(id: number, target: string) {
    this.id = id;
    this.target = target;
  }

  /** So much was written that it is not known any more what was shown. */
  get isOverfull(): boolean {
    return this.written.size >= WRITTEN_MAX;
  }

  wrote({ prefix }: Locator): void {
    if (!this.isDone && !this.isOverfull) this.written.add(prefix);
  }

  readonly isSpared = ({ prefix }: Locator): boolean => this.written.has(prefix);
}

function discard(step: Step, hints: HintLedger, look: Look): void {
  const { target } = look;
  const { keys, bytes, reached } = hints.discard(target, look.reached, look.isSpared);
  look.keys += keys;
  look.bytes += bytes;
  look.reached = reached;
  look.isDone = reached === undefined;
  if (keys > 0) step.effects.push(log('alarm', 'hints_discarded', { target, hints: keys, bytes }));
}

/** Some megabytes of memory. */
const WRITTEN_MAX = 100_000;
