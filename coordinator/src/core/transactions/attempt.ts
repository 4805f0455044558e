import { assert, must } from '@circlet/shared/assert.ts';
import type { RegisterValue } from '@circlet/shared/atomic/register.ts';
import { higherRevision } from '@circlet/shared/atomic/revision.ts';
import { DecodeError } from '@circlet/shared/codec/bytes.ts';
import type {
  OperationRefusal,
  TransactionStep,
  Turn,
} from '@circlet/shared/protocol/coordinator-node/transaction-step.ts';
import type { FullKey } from '@circlet/shared/ring/key.ts';
import type { Commit, Intent, Update } from '@circlet/shared/transaction/intent.ts';
import { bytesOfList } from '@circlet/shared/transaction/steps.ts';
import { commandOfStep, type StepFields } from '../atomic/command.ts';
import type { ReceiptIdentity } from '../atomic/lanes.ts';
import type { Voted } from '../atomic/results.ts';
import { clockFor, type Scope, settlingScope } from '../atomic/scope.ts';
import type { HeldIntent } from '../atomic/settler.ts';
import { ABANDONED, contended } from '../client.ts';
import { caught, Failed, type Flow, unlessFailed } from '../flow/flow.ts';
import { unsent } from '../request/run.ts';
import type { TransactionOperation, TransactionResult } from './contract.ts';
import type { Copies } from './copies.ts';
import type { TransactionEnv } from './env.ts';
import { checksHold, countingIn, FailedAt, refusalOf, refused, resultAtPrimary } from './results.ts';

export interface AttemptOptions {
  readonly scope: Scope;
  readonly operations: readonly TransactionOperation[];
  /** The position of the operation whose key holds the decision. */
  readonly primary: number;
  readonly writer: ReceiptIdentity;
  readonly trace: string;
  /** How many attempts the request has made before. */
  readonly number: number;
  readonly leaseMs: number;
  readonly turn: Turn | undefined;
}

/** A key that an operation did not get, because of an intent, or else of another request's turn. */
export interface BlockedKey {
  readonly operation: number;
  readonly key: FullKey;
  readonly intent: Intent | undefined;
  readonly ageMs: number;
}

/** After `blocked` and `aborted` nothing has changed, and the request can try again. */
export type AttemptResult = TransactionResult | 'blocked' | 'aborted';

/**
 * One try at a two-phase commit (rule 48).
 *
 *    decide     prepare the primary --> prepare the others --> commit on the primary
 *    cleanUp    apply the others --> apply the primary; or drop all
 */
export class Attempt {
  readonly blockedKeys: BlockedKey[] = [];
  /** What the prepared keys hold, by the position of their operation. Each value has this attempt's intent. */
  readonly values: RegisterValue[] = [];
  private readonly env: TransactionEnv;
  private readonly options: AttemptOptions;
  private readonly primary: number;
  private readonly serial: number;
  private readonly copies: Copies | undefined;
  /** What a group has sent with its commit. */
  private updates: readonly Update[] | undefined;
  /** While it is `open`, no commit has been sent. */
  private decision: 'open' | 'aborted' | 'unknown' | Commit = 'open';

  /** The member of a group takes its steps on `copies`, and not at the keys' leads. */
  constructor(env: TransactionEnv, options: AttemptOptions, copies?: Copies) {
    this.env = env;
    this.options = options;
    this.copies = copies;
    this.primary = options.primary;
    this.serial = env.cycle.nextId();
  }

  *decide(): Flow<AttemptResult> {
    const { primary } = this;
    const { operations } = this.options;
    // If another key were first, a request that it blocks would find no id on the primary and drop the intent. The
    // transaction could still commit, without that key.
    const first = yield* this.prepare(primary);
    if (first.reply.verdict === 'blocked') return 'blocked';
    if (first.reply.verdict !== 'prepared') return this.resultOf(first, undefined);

    const others = [...operations.keys()].filter((i) => i !== primary);
    const rest = yield* this.env.scheduler.all(others.map((i) => this.prepare(i)));
    const prepares = rest.toSpliced(primary, 0, first);
    for (const [i, prepare] of prepares.entries()) {
      const refusal = prepare instanceof Failed ? undefined : refusalOf(prepare, operations, i);
      if (refusal !== undefined) return yield* this.abort(refusal);
    }
    prepares.forEach(unlessFailed);
    if (this.blockedKeys.length > 0) return 'blocked';
    // The attempt holds all keys now, so whatever a client that is still here writes later comes after it (rule 62).
    if (this.options.scope.client?.isDisconnected === true) throw new Failed(ABANDONED);
    return yield* this.isOnlyChecks ? this.abort(undefined) : this.commit();
  }

  /**
   * Ends the attempt's intents. `turn` is set if another attempt follows. This never fails, because what it cannot reach
   * is left to blocked requests and the sweep.
   */
  *cleanUp(turn: Turn | undefined, onSending?: (key: FullKey) => void): Flow<void> {
    const intent = this.values[this.primary]?.intent;
    if (intent !== undefined) yield* caught(this.endIntents(intent, turn, onSending));
  }

  private endIntents(
    intent: Intent,
    turn: Turn | undefined,
    onSending?: (key: FullKey) => void,
  ): Flow<unknown> {
    const { decision } = this;
    const { settler } = this.env.keys;
    // Only this attempt could send a commit, so it need not ask the primary.
    if (decision === 'open') return settler.drop(this.held, turn);
    if (decision === 'aborted') return settler.drop(this.heldBesidesPrimary, turn);
    // The commit may have been chosen although its reply is lost, and a get may already have shown its values.
    if (decision === 'unknown') return settler.settle(intent, this.held);
    return settler.apply({ ...intent, updates: this.updates }, decision, onSending);
  }

  *prepare(index: number): Flow<Voted> {
    return this.recordPrepare(index, yield* this.sendPrepare(index, this.options.scope));
  }

  /**
   * Prepares a key that the attempt can do without, and gives it up at `untilMs`. The nodes may still store the intent, and it
   * would block the key for its whole lease. So the step runs on, and its intent is then dropped.
   */
  *prepareUntil(index: number, untilMs: number): Flow<Voted> {
    const { scheduler, cycle, keys } = this.env;
    const { key } = this.operationAt(index);
    const step = this.sendPrepare(index, { ...settlingScope(cycle.nowMs), atMs: this.options.scope.atMs });
    let isGivenUp = false;
    function* dropIfGivenUp(): Flow<Voted> {
      const result = yield* step;
      const own = result.reply.verdict === 'prepared' ? result.value.intent : undefined;
      if (isGivenUp && own !== undefined) yield* keys.settler.drop([{ key, mark: own.mark }]);
      return result;
    }
    const giveUp = (): Failed => {
      isGivenUp = true;
      return new FailedAt(contended('none'), index);
    };
    return this.recordPrepare(index, yield* scheduler.until(untilMs, dropIfGivenUp(), giveUp));
  }

  private sendPrepare(index: number, scope: Scope): Flow<Voted> {
    assert(this.decision === 'open', 'an attempt prepares nothing after its decision');
    const { operations, leaseMs, trace, turn } = this.options;
    const { action } = this.operationAt(index);
    const toCommit = index === this.primary ? operations : [];
    const step = {
      kind: 'prepare' as const,
      primary: this.operationAt(this.primary).key,
      id: index === this.primary ? undefined : this.id,
      attempt: this.serial,
      index,
      leaseMs,
      trace,
      listBytes: bytesOfList(toCommit.map((each) => each.key)),
      counters: countingIn(toCommit).length,
    };
    return this.run(index, step, { action, turn }, scope);
  }

  private recordPrepare(index: number, result: Voted): Voted {
    const { key, action } = this.operationAt(index);
    const { reply, value } = result;
    if (reply.verdict === 'prepared')
      this.values[index] = this.env.keys.registers.unlessDamaged('none', () => requireIntent(value, action));
    if (reply.verdict === 'blocked')
      this.blockedKeys.push({ operation: index, key, intent: value.intent, ageMs: reply.detail });
    return result;
  }

  /** A group's commit has `updates`, and names only the keys that it could hold. */
  *commit(scope = this.options.scope, updates?: readonly Update[]): Flow<AttemptResult> {
    assert(this.decision === 'open', 'an attempt sends one commit or one abort');
    assert(
      this.blockedKeys.length === 0 || updates !== undefined,
      'a transaction that was blocked does not commit',
    );
    const { id, primary } = this;
    const writes = this.values.flatMap(({ intent }) => intent?.write ?? []);
    const commit = {
      revision: writes.map(({ revision }) => revision).reduce(higherRevision),
      others: this.heldBesidesPrimary,
    };
    const counters = writes.flatMap(({ counter }) => counter ?? []);
    // From here on the commit may be chosen, so `cleanUp` must not drop the intents, even if this step fails.
    this.decision = 'unknown';
    this.updates = updates;
    const result = yield* this.run(primary, { kind: 'commit', id, commit, counters }, { updates }, scope);
    if (result.reply.verdict === 'committed') this.decision = commit;
    if (result.reply.verdict !== 'gone') return this.resultOf(result, id);
    this.decision = 'aborted';
    return 'aborted';
  }

  /**
   * Ends an attempt that writes nothing. What its prepares have found stands only if the primary is still pending. For
   * checks, that shows that all keys were held at once. For a refusal, it shows that no earlier try of the same request
   * has committed meanwhile and caused it (rule 53).
   */
  private *abort(refusal: OperationRefusal | undefined): Flow<AttemptResult> {
    assert(this.decision === 'open', 'an attempt that has sent a commit does not abort');
    assert(refusal !== undefined || this.isOnlyChecks, 'a transaction that writes succeeds only by a commit');
    const result = yield* this.run(this.primary, {
      kind: 'abort',
      id: this.id,
      refusal: this.isOnlyChecks ? undefined : refusal,
    });
    this.decision = 'aborted';
    // A retry has lost its intent on the primary, and the delayed first try has committed. The retry's condition then fails
    // on the transaction's own write, and the client would be told that nothing was applied.
    if (result.reply.verdict !== 'aborted') return 'aborted';
    return refusal === undefined ? checksHold(this.options.operations) : refused(refusal, result);
  }

  private *run(
    operation: number,
    step: TransactionStep,
    fields?: StepFields,
    scope = this.options.scope,
  ): Flow<Voted> {
    const { writer, number } = this.options;
    const command = commandOfStep(scope, this.operationAt(operation).key, step, { ...fields, writer });
    if (this.copies !== undefined) return this.copies.run(command, clockFor(this.env.ring(), command.atMs));
    const label = { name: step.kind, attempt: number, operation };
    const voted = yield* caught(this.env.keys.registers.propose(scope, command, { label }));
    if (!(voted instanceof Failed)) return voted;
    // Whatever became of any other step, the transaction has no effect.
    throw new FailedAt(step.kind === 'commit' ? voted.failure : unsent(voted.failure), operation);
  }

  private resultOf(atPrimary: Voted, id: string | undefined): TransactionResult {
    const { registers } = this.env.keys;
    const { operations, primary } = this.options;
    return registers.unlessDamaged('unknown', () => resultAtPrimary(atPrimary, operations, primary, id));
  }

  get id(): string {
    return must(this.values[this.primary]?.intent, 'the primary is prepared first').mark;
  }

  private get held(): readonly HeldIntent[] {
    return this.values.flatMap(({ intent }, i) =>
      intent === undefined ? [] : { key: this.operationAt(i).key, mark: intent.mark },
    );
  }

  private get heldBesidesPrimary(): readonly HeldIntent[] {
    return this.held.filter(({ mark }) => mark !== this.id);
  }

  private get isOnlyChecks(): boolean {
    return this.operationAt(this.primary).action.kind === 'check';
  }

  private operationAt(index: number): TransactionOperation {
    return must(this.options.operations[index], 'a step belongs to an operation');
  }
}

function requireIntent(value: RegisterValue, { kind }: TransactionOperation['action']): RegisterValue {
  const { intent } = value;
  if (intent === undefined || (kind !== 'check' && intent.write === undefined))
    throw new DecodeError('a prepared key without its intent');
  return value;
}
