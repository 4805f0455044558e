import { must } from '@circlet/shared/assert.ts';
import type { RegisterValue } from '@circlet/shared/atomic/register.ts';
import { Prng } from '@circlet/shared/prng.ts';
import type { Turn } from '@circlet/shared/protocol/coordinator-node/transaction-step.ts';
import type { Writer } from '../atomic/lanes.ts';
import type { Scope } from '../atomic/scope.ts';
import { caught, Failed, type Flow, unlessFailed } from '../flow/flow.ts';
import { unsent } from '../request/run.ts';
import { Attempt, type AttemptResult } from './attempt.ts';
import {
  type AttemptReport,
  primaryOf,
  type TransactionRequest,
  type TransactionResult,
} from './contract.ts';
import type { TransactionEnv } from './env.ts';
import type { Place } from './key-queues.ts';

/** For how long others leave a first attempt's intents alone, and so how long a dead coordinator holds up its keys. */
export const INTENT_LEASE_MS = 500;
const INTENT_LEASE_MS_MAX = 8_000;
const BACKOFF_MS_MAX = 50;
/** Asking for a turn leaves keys idle, so a transaction first tries this often without. */
const ATTEMPTS_WITHOUT_TURN = 5;

/** One request's transaction. It waits behind its coordinator's others, and makes attempts until one ends it (rule 54). */
export class Transaction {
  readonly attempts: AttemptReport[] = [];
  private readonly env: TransactionEnv;
  private readonly request: TransactionRequest;
  private readonly scope: Scope;
  private readonly place: Place;
  /** The attempt that has produced the result. */
  private last: Attempt | undefined;

  constructor(env: TransactionEnv, request: TransactionRequest, scope: Scope) {
    this.env = env;
    this.request = request;
    this.scope = scope;
    this.place = env.queues.join(request.operations.map(({ key }) => key));
  }

  /** After a success: what the keys held while the transaction had them all. */
  get values(): readonly RegisterValue[] {
    return must(this.last, 'a success has an attempt').values;
  }

  *decide(): Flow<TransactionResult> {
    const { keys, queues } = this.env;
    const { operations, identity } = this.request;
    if (this.place.behind > 0) yield* keys.untilLastStart(this.scope, queues.untilFirst(this.place));
    const primary = must(operations[primaryOf(operations)], 'a transaction has a key').key;
    return yield* keys.lanes.asWriter(primary, identity, (writer) => this.makeAttempts(writer));
  }

  /** Runs after the response, and passes each key on to the next transaction. */
  *cleanUp(): Flow<void> {
    const { queues } = this.env;
    if (this.last !== undefined) yield* this.last.cleanUp(undefined, (key) => queues.leave(this.place, key));
    for (const { key } of this.request.operations) queues.leave(this.place, key);
  }

  private *makeAttempts(writer: Writer): Flow<TransactionResult> {
    const { env, scope } = this;
    const { operations, trace = '', atMs } = this.request;
    let leaseMs = INTENT_LEASE_MS;
    let turn: Turn | undefined;
    for (let number = 0; ; number++) {
      const beganMs = env.cycle.nowMs;
      const attempt = new Attempt(env, { scope, operations, writer, trace, number, leaseMs, turn });
      const result = yield* caught(attempt.decide());
      const tookMs = env.cycle.nowMs - beganMs;
      this.attempts.push({
        afterMs: Math.max(0, beganMs - (scope.deadlineMs - scope.timeoutMs)),
        tookMs,
        outcome: outcomeOf(result),
        blocked: attempt.obstacles.map(({ operation, intent }) => ({
          operation,
          trace: intent?.trace ?? '',
        })),
      });
      if (typeof result !== 'string') {
        this.last = attempt;
        return unlessFailed(result);
      }

      env.cycle.log('debug', 'transaction_conflict');
      // With a fixed time, transactions on slow disks would abort each other forever.
      if (result === 'aborted') leaseMs = Math.min(INTENT_LEASE_MS_MAX, 2 * leaseMs);
      const backoffMsMax = Math.min(BACKOFF_MS_MAX, tookMs + number + 1);
      if (number + 1 >= ATTEMPTS_WITHOUT_TURN)
        turn = { sinceMs: atMs, forMs: Math.ceil(Math.min(INTENT_LEASE_MS, 4 * (tookMs + backoffMsMax))) };
      yield* env.keys.untilLastStart(scope, this.giveWay(attempt, turn, backoffMsMax));
    }
  }

  /** The intents go first. Transactions that waited with theirs in place would deadlock until one was settled. */
  private *giveWay(attempt: Attempt, turn: Turn | undefined, backoffMsMax: number): Flow<void> {
    const { scheduler, keys, cycle } = this.env;
    yield* attempt.cleanUp(turn);
    const waits = attempt.obstacles.map(({ key, intent, ageMs }) => keys.settler.waitFor(key, intent, ageMs));
    const failed = (yield* scheduler.all(waits)).find((each) => each instanceof Failed);
    yield* scheduler.sleep(new Prng(cycle.nextId() + cycle.nowMs * 1_000).next() * backoffMsMax);
    if (failed !== undefined) throw new Failed(unsent(failed.failure));
  }
}

function outcomeOf(result: AttemptResult | Failed): AttemptReport['outcome'] {
  if (typeof result === 'string') return result;
  if (result instanceof Failed) return 'failed';
  return result.kind === 'committed' ? 'committed' : 'refused';
}
