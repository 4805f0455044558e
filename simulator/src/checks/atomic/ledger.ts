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
  /** This key, and those to which a chain of transactions ties it. */
  private tied: ReadonlySet<AtomicLedger> = new Set([this]);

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

  /** Records that one transaction writes or checks these keys, so that a loss on one can take the others back. */
  static tie(ledgers: readonly AtomicLedger[]): void {
    const tied = new Set(ledgers.flatMap((ledger) => [...ledger.tied]));
    for (const ledger of tied) ledger.tied = tied;
  }

  /** The tick of the first excused loss of this key, or of one that is tied to it. Infinite without a loss. */
  get checkedUntil(): number {
    return Math.min(...[...this.tied].flatMap(({ excused }) => excused?.tick ?? []));
  }

  get isIntact(): boolean {
    return !Number.isFinite(this.checkedUntil);
  }

  get history(): History {
    return { operations: this.operations, versions: [...this.versions.values()], rounds: this.rounds };
  }

  check(): void {
    const why = whyNotLinearizable(historyUntil(this.history, this.checkedUntil));
    if (why !== undefined) this.blame('I15', `${this.name}: ${why}`);
  }
}

function idOf(version: Version): string {
  return [version.revision, 'etag' in version && [version.etag, version.content, version.expiresAtMs]].join();
}
