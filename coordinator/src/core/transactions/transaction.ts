import { must } from '@circlet/shared/assert.ts';
import type { RegisterValue } from '@circlet/shared/atomic/register.ts';
import { Prng } from '@circlet/shared/prng.ts';
import type { Turn } from '@circlet/shared/protocol/coordinator-node/transaction-step.ts';
import { positionOf, prefixOf } from '@circlet/shared/ring/position.ts';
import type { Unavailable } from '../atomic/results.ts';
import { contended } from '../client.ts';
import { Attempt, type AttemptResult } from './attempt.ts';
import {
  type AttemptReport,
  primaryOf,
  type TransactionRequest,
  type TransactionResult,
} from './contract.ts';
import type { TransactionEnv } from './env.ts';
import type { Flow } from './flows.ts';
import type { Place } from './key-queues.ts';
import { type Caller, lastStartOf, type Writer } from './registers.ts';
import { uncommitted } from './results.ts';
import { firstFailure } from './settler.ts';

/** For how long others leave a first attempt's intents alone, and so how long a dead coordinator holds up its keys. */
export const PATIENCE_MS = 500;
const PATIENCE_MS_MAX = 8_000;
const BACKOFF_MS_MAX = 50;
/** Asking for a turn leaves keys idle, so a transaction first tries this often without. */
const ATTEMPTS_WITHOUT_TURN = 5;

const CONTENDED: TransactionResult = { kind: 'failed', failure: contended('none') };

/** One request's transaction. It waits behind its coordinator's others, and makes attempts until one ends it (rule 54). */
export class Transaction {
  readonly attempts: AttemptReport[] = [];
  private readonly env: TransactionEnv;
  private readonly request: TransactionRequest;
  private readonly caller: Caller;
  private readonly place: Place;
  /** The attempt that has produced the result. */
  private last: Attempt | undefined;

  constructor(env: TransactionEnv, request: TransactionRequest, caller: Caller) {
    this.env = env;
    this.request = request;
    this.caller = caller;
    this.place = env.queues.join(request.operations.map(({ key }) => key));
  }

  /** After a success: what the keys held while the transaction had them all. */
  get values(): readonly RegisterValue[] {
    return must(this.last, 'a success has an attempt').values;
  }

  *decide(): Flow<TransactionResult> {
    const { flows, queues, lanes, step } = this.env;
    const { operations, identity } = this.request;
    if (this.place.behind > 0) {
      const waited = yield* flows.until(lastStartOf(this.caller), queues.untilFirst(this.place));
      if (waited === 'late') return CONTENDED;
    }
    if (identity !== undefined) return yield* this.makeAttempts({ identity, lane: 0, number: 0 });
    const prefix = prefixOf(
      positionOf(must(operations[primaryOf(operations)], 'a transaction has a key').key),
    );
    const lane = lanes.take(prefix);
    const result = yield* this.makeAttempts({ identity, lane, number: step.nextId() });
    lanes.release(prefix, lane);
    return result;
  }

  /** Runs after the response, and passes each key on to the next transaction. */
  *cleanUp(): Flow<void> {
    const { queues } = this.env;
    if (this.last !== undefined) yield* this.last.cleanUp(undefined, (key) => queues.leave(this.place, key));
    for (const { key } of this.request.operations) queues.leave(this.place, key);
  }

  private *makeAttempts(writer: Writer): Flow<TransactionResult> {
    const { env, caller } = this;
    const { operations, trace = '', atMs } = this.request;
    let patienceMs = PATIENCE_MS;
    let turn: Turn | undefined;
    for (let number = 0; ; number++) {
      const beganMs = env.flows.nowMs;
      const attempt = new Attempt(env, { caller, operations, writer, trace, number, patienceMs, turn });
      const result = yield* attempt.decide();
      const tookMs = env.flows.nowMs - beganMs;
      this.attempts.push({
        afterMs: Math.max(0, beganMs - (caller.deadlineMs - caller.timeoutMs)),
        tookMs,
        outcome: outcomeOf(result),
        blocked: attempt.obstacles.map(({ operation, intent }) => ({
          operation,
          trace: intent?.trace ?? '',
        })),
      });
      if (typeof result !== 'string') {
        this.last = attempt;
        return result;
      }

      env.step.log('debug', 'transaction_conflict');
      // With a fixed time, transactions on slow disks would abort each other forever.
      if (result === 'aborted') patienceMs = Math.min(PATIENCE_MS_MAX, 2 * patienceMs);
      const backoffMsMax = Math.min(BACKOFF_MS_MAX, tookMs + number + 1);
      if (number + 1 >= ATTEMPTS_WITHOUT_TURN)
        turn = { sinceMs: atMs, forMs: Math.ceil(Math.min(PATIENCE_MS, 4 * (tookMs + backoffMsMax))) };
      const waited = yield* env.flows.until(lastStartOf(caller), this.giveWay(attempt, turn, backoffMsMax));
      if (waited === 'late') return CONTENDED;
      if (waited !== undefined) return uncommitted(waited);
    }
  }

  /** The intents go first. Transactions that waited with theirs in place would deadlock until one was settled. */
  private *giveWay(
    attempt: Attempt,
    turn: Turn | undefined,
    backoffMsMax: number,
  ): Flow<Unavailable | undefined> {
    const { flows, settler, step } = this.env;
    yield* attempt.cleanUp(turn);
    const waits = attempt.obstacles.map(({ key, intent, ageMs }) => settler.waitFor(key, intent, ageMs));
    const failure = firstFailure(yield* flows.all(waits));
    yield* flows.sleep(new Prng(step.nextId() + step.nowMs * 1_000).next() * backoffMsMax);
    return failure;
  }
}

function outcomeOf(result: AttemptResult): AttemptReport['outcome'] {
  if (typeof result === 'string') return result;
  if (result.kind === 'committed') return 'committed';
  return 'outcome' in result.failure ? 'failed' : 'refused';
}
