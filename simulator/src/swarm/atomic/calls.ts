import type { AtomicFailure, AtomicResult } from '@circlet/coordinator/core/atomic/contract.ts';
import { type Answer, describeAnswer, type Operation } from '../../checks/atomic/history.ts';
import type { AtomicLedger } from '../../checks/atomic/ledger.ts';
import { actionOf, answerOf, type Writer } from '../../scenarios/atomic-calls.ts';
import { calmOf, hasManyRequests } from '../must-succeed.ts';
import type { ClientsOptions } from '../operation.ts';

/** An operation on an atomic key, which a client may send several times. */
export interface AtomicCall {
  readonly ledger: AtomicLedger;
  readonly operation: Operation;
  readonly writer: Writer | undefined;
  readonly timeoutMs: number;
  /** Whether the writer has since sent a higher sequence number. */
  readonly isPassed: () => boolean;
}

interface Sending {
  readonly name: string;
  readonly via: string;
  readonly timeoutMs: number;
}

const UNKNOWN = { kind: 'unknown' } as const;
const TRANSIENT: ReadonlySet<string> = new Set(['quorum_unavailable', 'timeout', 'overloaded']);
/** How long a client waits beyond the request's timeout before it gives up. */
const GRACE_MS = 200;
/** A lead may have to be replaced, which takes several round trips and a random wait. */
const ENOUGH_MS = 1_000;
/** Covers a burst of transactions on one key, and the intents of a dead coordinator. */
const CONTENDED_MS = 4_000;

/**
 * Sends atomic requests and records them in the ledger. Checks that each gets a response in time, and fails
 * only for a valid reason.
 */
export class AtomicCalls {
  readonly answered: Record<string, number> = {};
  private readonly options: ClientsOptions;
  private readonly ledgers: readonly AtomicLedger[];
  private waiting = 0;

  constructor(options: ClientsOptions, ledgers: readonly AtomicLedger[]) {
    this.ledgers = ledgers;
    this.options = options;
  }

  /** Whether no request is in flight and no retry is scheduled. */
  get isIdle(): boolean {
    return this.waiting === 0;
  }

  later(ms: number, act: () => void): void {
    this.waiting++;
    this.options.story.world.time.after(ms, () => {
      this.waiting--;
      act();
    });
  }

  /** Counts a response, or another event, for the summary of the run. */
  count(name: string): void {
    this.answered[name] = (this.answered[name] ?? 0) + 1;
  }

  /** Sends one attempt, and calls `done` with its answer or when the client gives up. */
  send(call: AtomicCall, via: string, done: (answer: Answer) => void): void {
    const { story, watch, narrate } = this.options;
    const { world } = story;
    const { ledger, operation, writer, timeoutMs } = call;
    const sentMs = world.nowMs;
    const atMs = Math.floor(world.wallMs(via));
    const ringOf = () => (world.isRunning(via) ? world.coordinator(via).ring : undefined);
    const ring = ringOf();
    const isRetry = operation.attempts.some(
      ({ response }) => (response?.answer.kind ?? 'unknown') === 'unknown',
    );
    const record = ledger.attempt(operation, atMs);
    const identity = writer === undefined ? '' : ` as ${Object.values(writer).join(' #')}`;
    narrate(
      `${operation.name} ${ledger.name} through ${via}${identity} ${JSON.stringify(operation.command) ?? ''}`,
    );
    const action = actionOf(world, operation.command, writer && { ...writer, isRetry });
    // A response that comes after the client gave up still belongs to the history.
    this.track<Answer>({ kind: 'atomic', name: operation.name, via, timeoutMs }, done, (finish) =>
      world.submitAtomic(via, { key: ledger.key, action, atMs, timeoutMs }, ({ result }) => {
        const answer = answerOf(result);
        record(answer);
        const name = resultName(result);
        narrate(`${operation.name}: ${result.kind === 'failed' ? name : describeAnswer(answer)}`);
        if (ring !== undefined && ring === ringOf())
          watch.atomic.checkChosen(ledger, operation, answer, ring, sentMs);
        if (result.kind === 'failed' && answer.kind !== 'refused')
          this.checkFailure(call, via, sentMs, result.failure.code);
        finish(answer, name);
      }),
    );
  }

  /** Lets `submit` send a request. Counts its answer, and calls `done` with it or when the client gives up. */
  track<A>(
    { kind, name, via, timeoutMs }: Sending & { readonly kind: string },
    done: (answer: A | typeof UNKNOWN) => void,
    submit: (finish: (answer: A, outcome: string) => void) => void,
  ): void {
    const { story, faults, blame } = this.options;
    const { world } = story;
    const sentMs = world.nowMs;
    let isFinished = false;
    const finish = (answer: A | typeof UNKNOWN, outcome: string) => {
      if (isFinished) return;
      isFinished = true;
      this.waiting--;
      this.count(`${kind} ${outcome}`);
      this.later(0, () => done(answer));
    };
    this.waiting++;
    submit(finish);
    world.time.after(timeoutMs + GRACE_MS, () => {
      if (
        !isFinished &&
        !faults.isDisturbedSince(via, sentMs) &&
        world.isRunning(via) &&
        !world.isFrozen(via)
      )
        blame('liveness', `${via} never responded to ${name}`);
      finish(UNKNOWN, 'no answer');
    });
  }

  /** An intent can make a request depend on the majority of any other key. */
  checkFailureAmongTransactions({ name, via, timeoutMs }: Sending, sentMs: number, code: string): void {
    const { plan, blame } = this.options;
    const isServed = ({ key }: AtomicLedger) => {
      const calm = calmOf(this.options, key, sentMs);
      return calm?.isUp(via) === true && calm.quorums.every(({ owners, replicas }) => 2 * owners > replicas);
    };
    if (!TRANSIENT.has(code)) blame('sound', `${name} failed with "${code}"`);
    else if (timeoutMs >= CONTENDED_MS && hasManyRequests(plan.shape) && this.ledgers.every(isServed))
      blame('liveness', `${name} failed with "${code}" in a calm cluster`);
  }

  private checkFailure(call: AtomicCall, via: string, sentMs: number, code: string): void {
    const { plan, blame } = this.options;
    const { ledger, operation, timeoutMs } = call;
    const what = `${ledger.name}: ${operation.name} failed with "${code}"`;
    if (code === 'sequence_passed' && call.isPassed()) return;
    if (plan.shape.hasTransactions) {
      this.checkFailureAmongTransactions({ name: operation.name, via, timeoutMs }, sentMs, code);
      return;
    }
    if (code === 'overloaded' && !hasManyRequests(plan.shape)) return;
    if (!TRANSIENT.has(code)) {
      blame('sound', what);
      return;
    }
    const calm = calmOf(this.options, ledger.key, sentMs);
    if (calm?.isUp(via) !== true) return;
    // An operation that its writer has passed cannot succeed. If a new epoch interrupts it, its outcome is unknown (rule 29).
    if (code === 'timeout' && call.isPassed() && !calm.isSettled) return;
    if (calm.quorums.every(({ owners, replicas }) => 2 * owners > replicas) && timeoutMs >= ENOUGH_MS)
      blame('liveness', `${what} in a calm cluster`);
  }
}

function resultName(result: AtomicResult): string {
  if (result.kind !== 'failed') return result.kind === 'written' && result.isRepeat ? 'repeat' : result.kind;
  return failureName(result.failure);
}

export function failureName(failure: AtomicFailure): string {
  if ('isContended' in failure) return 'contended';
  return 'outcome' in failure && failure.outcome !== undefined
    ? `${failure.code} ${failure.outcome}`
    : failure.code;
}
