import type { TransactionStep, Turn } from '@circlet/shared/protocol/coordinator-node/transaction-step.ts';
import type { FullKey } from '@circlet/shared/ring/key.ts';
import type { Commit, Intent } from '@circlet/shared/transaction/intent.ts';
import type { Unavailable, Voted } from '../atomic/results.ts';
import type { Step } from '../step.ts';
import { callback, type Flow, type Flows } from './flows.ts';
import type { Registers } from './registers.ts';

/** An intent on a key. */
export type Held = Commit['others'][number];
type Transaction = Pick<Intent, 'primary' | 'id'>;

/** The pauses between two reads of a key that a request waits for. They grow with the wait. */
const POLL_MS = { min: 1, max: 50 };

/** Ends intents, the coordinator's own and those that others have left (rule 49). Each flow returns its failure, if any. */
export class Settler {
  private readonly step: Step;
  private readonly flows: Flows;
  private readonly registers: Registers;
  /** One flow watches an intent for all requests, and one applies a transaction for all its keys. */
  private readonly waiting = new Map<string, ((failure: Unavailable | undefined) => void)[]>();

  constructor(step: Step, flows: Flows, registers: Registers) {
    this.step = step;
    this.flows = flows;
    this.registers = registers;
  }

  /** Waits until the key no longer has this intent, and settles it once its coordinator has had its time. */
  *waitFor(key: FullKey, intent: Intent | undefined, ageMs: number): Flow<Unavailable | undefined> {
    if (intent === undefined) return undefined;
    return yield* this.once(`watch ${intent.mark}`, this.watch(key, intent, ageMs));
  }

  /** Runs a flow, or waits for the one of this name that is running. */
  private once(name: string, flow: Flow<Unavailable | undefined>): Flow<Unavailable | undefined> {
    return callback((done) => {
      const waiters = this.waiting.get(name) ?? [];
      waiters.push(done);
      if (waiters.length > 1) return;
      this.waiting.set(name, waiters);
      this.flows.start(flow, (failure) => {
        this.waiting.delete(name);
        for (const waiter of waiters) waiter(failure);
      });
    });
  }

  private *watch(key: FullKey, intent: Intent, ageMs: number): Flow<Unavailable | undefined> {
    const { flows, registers } = this;
    const beganMs = flows.nowMs;
    while (ageMs + flows.nowMs - beganMs < intent.patienceMs) {
      yield* flows.sleep(Math.min(POLL_MS.max, POLL_MS.min + (flows.nowMs - beganMs) / 2));
      const read = yield* registers.inBackground((caller) => registers.read(caller, key));
      if (read.kind === 'failed') return read;
      if (read.value.intent?.mark !== intent.mark) return undefined;
    }
    const outcome = yield* this.settle(intent, [{ key, mark: intent.mark }]);
    if (typeof outcome !== 'string') return outcome;
    this.step.log('debug', 'intent_settled', { outcome });
    return undefined;
  }

  /** Asks the primary to abort, and ends these intents as it has decided. */
  *settle(transaction: Transaction, held: readonly Held[]): Flow<Unavailable | 'applied' | 'dropped'> {
    const { primary, id } = transaction;
    const abort = yield* this.run(primary, { kind: 'abort', id, refusal: undefined });
    // A silent primary may have committed (rule 44).
    if (abort.kind === 'failed') return abort;
    const commit = abort.reply.verdict === 'committed' ? abort.value.intent?.commit : undefined;
    const named = new Set([id, ...(commit?.others ?? []).map(({ mark }) => mark)]);
    const failure = yield* this.drop(held.filter(({ mark }) => !named.has(mark)));
    if (commit === undefined) return failure ?? 'dropped';
    return (yield* this.once(`apply ${id}`, this.apply(transaction, commit))) ?? failure ?? 'applied';
  }

  /** The primary is last, because the decision goes with its intent. `onTried` gets each key when its step has ended. */
  *apply(
    { primary, id }: Transaction,
    commit: Commit,
    onTried?: (key: FullKey) => void,
  ): Flow<Unavailable | undefined> {
    const applyTo = (held: Held) => this.applyOne(held, commit, onTried);
    const failure = firstFailure(yield* this.flows.all(commit.others.map(applyTo)));
    return failure ?? firstFailure([yield* applyTo({ key: primary, mark: id })]);
  }

  private *applyOne(
    { key, mark }: Held,
    { revision }: Commit,
    onTried?: (key: FullKey) => void,
  ): Flow<Voted | Unavailable> {
    const result = yield* this.run(key, { kind: 'apply', mark, revision });
    onTried?.(key);
    return result;
  }

  /** The caller knows that no commit will ever name these intents. */
  *drop(held: readonly Held[], turn?: Turn): Flow<Unavailable | undefined> {
    return firstFailure(
      yield* this.flows.all(held.map(({ key, mark }) => this.run(key, { kind: 'drop', mark }, turn))),
    );
  }

  private run(key: FullKey, step: TransactionStep, turn?: Turn): Flow<Voted | Unavailable> {
    return this.registers.inBackground((caller) => this.registers.run(caller, key, step, { turn }));
  }
}

export function firstFailure(results: readonly (Voted | Unavailable | undefined)[]): Unavailable | undefined {
  return results.find((result) => result?.kind === 'failed');
}
