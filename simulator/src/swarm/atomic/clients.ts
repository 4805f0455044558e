import { must } from '@circlet/shared/assert.ts';
import { RECEIPT_MS } from '@circlet/shared/atomic/receipts.ts';
import type { Answer } from '../../checks/atomic/history.ts';
import type { AtomicLedger } from '../../checks/atomic/ledger.ts';
import type { Writer } from '../../scenarios/atomic-calls.ts';
import type { ClientsOptions } from '../operation.ts';
import type { AtomicStep } from '../plan.ts';
import { type AtomicCall, AtomicCalls } from './calls.ts';
import { commandOf } from './commands.ts';

/** What one client remembers about one key. */
interface Session {
  etag: string | undefined;
  sequence: number;
  /** A writer sends one sequence number at a time. */
  isWriting: boolean;
}

const RETRY_MS = 50;

/** The clients of a plan's atomic keys. Their operations overlap freely. */
export class AtomicClients {
  readonly ledgers: readonly AtomicLedger[];
  readonly calls: AtomicCalls;
  operations = 0;
  /** The operations that got a definite answer, which may be a refusal. */
  succeeded = 0;
  private readonly options: ClientsOptions;
  private readonly sessions = new Map<string, Session>();
  /** The writes with an Idempotency-Key whose outcome is still unknown. */
  private unresolved: { readonly call: AtomicCall; readonly sentMs: number }[] = [];

  constructor(options: ClientsOptions, ledgers: readonly AtomicLedger[]) {
    this.options = options;
    this.ledgers = ledgers;
    this.calls = new AtomicCalls(options, ledgers);
  }

  act(step: AtomicStep, done: (answer: Answer) => void = () => undefined): void {
    if (step.verb !== 'update') this.perform(step, done);
    else this.perform({ ...step, verb: 'get', retries: 0 }, () => this.perform(step, done));
  }

  /** Retries the recent writes of unknown outcome, one after another, which makes a counter exact. */
  retryUnresolved(): void {
    const { world } = this.options.story;
    const { receiptMs = RECEIPT_MS } = this.options.plan.shape;
    // An older write may have lost its receipt.
    this.unresolved = this.unresolved.filter(({ sentMs }) => world.nowMs - sentMs < receiptMs / 2);
    const next = this.unresolved.shift();
    if (next !== undefined)
      this.calls.send(next.call, this.coordinator(this.unresolved.length), () => this.retryUnresolved());
  }

  private perform(step: AtomicStep, done: (answer: Answer) => void): void {
    const ledger = must(this.ledgers[step.atomicKey], 'an atomic key of the plan');
    const session = this.sessionOf(step);
    const command = commandOf(step, session.etag);
    const writer = command === undefined ? undefined : writerOf(step, session);
    const call = {
      ledger,
      operation: ledger.begin(`w${step.writer + 1}'s ${step.verb} ${step.id}`, command),
      writer,
      timeoutMs: step.timeoutMs,
      isPassed: () => (writer?.sequence ?? session.sequence) < session.sequence,
    };
    const { world } = this.options.story;
    const sentMs = world.nowMs;
    const mayRepeat = () =>
      writer?.retryForMs === undefined || world.nowMs - sentMs < writer.retryForMs - (step.arrivalMs ?? 0);
    this.operations++;
    const attempt = (count: number) =>
      this.calls.send(call, this.coordinator(step.via + count), (answer) => {
        const isDefinite = answer.kind !== 'unknown' && answer.kind !== 'none';
        if (!isDefinite && count < step.retries) {
          this.calls.later(RETRY_MS, () => (mayRepeat() ? attempt(count + 1) : done(answer)));
          return;
        }
        if (writer?.sequence !== undefined) session.isWriting = false;
        if (isDefinite) {
          this.succeeded++;
          session.etag = 'etag' in answer ? answer.etag : undefined;
        } else if (writer !== undefined && writer.retryForMs === undefined)
          this.unresolved.push({ call, sentMs });
        done(answer);
      });
    attempt(0);
    if (writer === undefined || step.repeatMs === undefined) return;
    this.calls.later(step.repeatMs, () => {
      if (mayRepeat()) this.calls.send(call, this.coordinator(step.via + 1), () => undefined);
    });
  }

  private sessionOf({ writer, atomicKey }: AtomicStep): Session {
    const id = `${writer}/${atomicKey}`;
    return this.sessions.getOrInsertComputed(id, () => ({ etag: undefined, sequence: 0, isWriting: false }));
  }

  private coordinator(index: number): string {
    const { coordinators } = this.options.story.world;
    return must(coordinators[index % coordinators.length], 'there is a coordinator');
  }
}

function writerOf(
  { retries, isSequenced, writer, id, retryForMs }: AtomicStep,
  session: Session,
): Writer | undefined {
  if (retries === 0) return undefined;
  if (isSequenced !== true || session.isWriting)
    return { idempotencyKey: `once-${id}`, ...(retryForMs !== undefined && { retryForMs }) };
  session.isWriting = true;
  return { idempotencyKey: `w${writer + 1}`, sequence: ++session.sequence };
}
