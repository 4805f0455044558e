import type { TransactionStep, Turn } from '@circlet/shared/protocol/coordinator-node/transaction-step.ts';
import { TIMEOUT_MS_DEFAULT } from '@circlet/shared/protocol/limits.ts';
import type { FullKey } from '@circlet/shared/ring/key.ts';
import type { AtomicExecutor } from '../atomic/atomic-executor.ts';
import { commandOf } from '../atomic/command.ts';
import type { AtomicRequest, RequestIdentity } from '../atomic/contract.ts';
import type { RegisterRead, Unavailable, Voted } from '../atomic/results.ts';
import type { ActiveRequests } from '../request/active-requests.ts';
import type { StepLabel } from '../rpc/report.ts';
import type { Step } from '../step.ts';
import type { TransactionOperation } from './contract.ts';
import { callback, type Flow } from './flows.ts';

/** The request for which an operation runs. It gets the operation's report and spans. */
export interface Caller extends Omit<AtomicRequest, 'key' | 'action'> {
  readonly deadlineMs: number;
}

/** Identifies a transaction in its primary's receipts: by the client's identity, or else by a lane and a number (rule 29). */
export interface Writer {
  readonly identity: RequestIdentity | undefined;
  readonly lane: number;
  readonly number: number;
}

export interface StepOptions {
  /** For a prepare. */
  readonly action?: TransactionOperation['action'];
  readonly writer?: Writer;
  readonly turn?: Turn | undefined;
  readonly label?: StepLabel;
}

/** The operations on single keys from which transactions are built. They show an intent, and do not resolve it. */
export class Registers {
  private readonly step: Step;
  private readonly requests: ActiveRequests;
  private readonly atomic: AtomicExecutor;

  constructor(step: Step, requests: ActiveRequests, atomic: AtomicExecutor) {
    this.step = step;
    this.requests = requests;
    this.atomic = atomic;
  }

  read(caller: Caller, key: FullKey): Flow<RegisterRead | Unavailable> {
    return callback((done) =>
      this.atomic.readRegister({ ...caller, key, action: GET }, caller.deadlineMs, done),
    );
  }

  /** Also brings the lead's state to replicas that lag. */
  readThroughLead(caller: Caller, key: FullKey): Flow<Voted | Unavailable> {
    return callback((done) =>
      this.atomic.propose({ ...caller, key, action: GET }, caller.deadlineMs, undefined, done),
    );
  }

  run(caller: Caller, key: FullKey, step: TransactionStep, options: StepOptions): Flow<Voted | Unavailable> {
    const { action = NO_OPERATION, writer, turn, label } = options;
    // Like a delete, a check has a condition and no payload.
    const write = action.kind === 'check' ? { kind: 'delete' as const, condition: action.condition } : action;
    const request = { ...caller, key, action: { ...write, identity: writer?.identity } };
    const command = {
      ...commandOf(request, writer?.lane ?? 0, writer?.number ?? 0),
      action: action.kind === 'check' ? GET.kind : action.kind,
      step,
      turn,
    };
    return callback((done) => this.atomic.propose(request, caller.deadlineMs, { command, label }, done));
  }

  /** Runs an operation that belongs to no request, outside the limit on requests. Its clock lets no value expire. */
  *inBackground<T>(operation: (caller: Caller) => Flow<T>): Flow<T> {
    // The ids of clients' requests are positive.
    const id = -this.step.nextId();
    const timeoutMs = TIMEOUT_MS_DEFAULT;
    const result = yield* operation({ id, atMs: 0, timeoutMs, deadlineMs: this.step.nowMs + timeoutMs });
    this.requests.close(id);
    return result;
  }
}

/** Returns when a request stops waiting for others. One that went on later might run into its deadline with an unknown outcome. */
export function lastStartOf({ deadlineMs, timeoutMs }: Caller): number {
  return deadlineMs - timeoutMs / 5;
}

const GET = { kind: 'get' } as const;
const NO_OPERATION = { kind: 'check', condition: undefined } as const;
