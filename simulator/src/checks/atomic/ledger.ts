import type { FullKey } from '@circlet/shared/ring/key.ts';
import type { Blame } from '../key-ledger.ts';
import {
  type Answer,
  type History,
  historyUntil,
  type Moment,
  type Operation,
  type Ticks,
  type Version,
} from './history.ts';
import { whyNotLinearizable } from './linearizability.ts';
import type { Command } from './model.ts';

/** The losses that an atomic key is not promised to survive. */
export type Excuse = 'majority lost' | 'disk rolled back' | 'majority replaced';

/** Records the history of one atomic key, and checks that it is linearizable (invariant 15). */
export class AtomicLedger {
  readonly name: string;
  readonly key: FullKey;
  /** The first loss that may have taken the key back. Only the history before it is checked. */
  excused: { readonly why: Excuse; readonly tick: number } | undefined;
  private readonly blame: Blame;
  private readonly operations: Operation[] = [];
  private readonly versions = new Map<string, Version>();
  private readonly rounds: Moment[] = [];
  private readonly ticks: Ticks;

  constructor(name: string, key: FullKey, blame: Blame, ticks: Ticks) {
    this.name = name;
    this.key = key;
    this.blame = blame;
    this.ticks = ticks;
  }

  begin(name: string, command: Command | undefined): Operation {
    const operation = { name, command, attempts: [] };
    this.operations.push(operation);
    return operation;
  }

  attempt({ attempts }: Operation, wallMs: number): (answer: Answer) => void {
    return this.ticks.attempt(attempts, wallMs);
  }

  onStored(version: Version): void {
    this.versions.set(idOf(version), version);
  }

  wasStored(version: Version): boolean {
    return this.versions.has(idOf(version));
  }

  /** Records a reap round or a watcher's read, which may expire a value whose TTL had ended by `expiredMs`. */
  mayExpireBy(expiredMs: number): void {
    this.rounds.push({ tick: this.ticks.next(), wallMs: expiredMs });
  }

  excuse(why: Excuse): void {
    this.excused ??= { why, tick: this.ticks.next() };
  }

  get history(): History {
    return { operations: this.operations, versions: [...this.versions.values()], rounds: this.rounds };
  }

  check(): void {
    const { history } = this;
    const why = whyNotLinearizable(
      this.excused === undefined ? history : historyUntil(history, this.excused.tick),
    );
    if (why !== undefined) this.blame('I15', `${this.name}: ${why}`);
  }
}

function idOf(version: Version): string {
  return [version.revision, 'etag' in version && [version.etag, version.content, version.expiresAtMs]].join();
}
