import { must } from '@circlet/shared/assert.ts';
import type { Answer, Ticks } from '../../checks/atomic/history.ts';
import { AtomicLedger } from '../../checks/atomic/ledger.ts';
import {
  describeTransactionAnswer,
  isWrite,
  type Part,
  type Transaction,
  type TransactionAnswer,
} from '../../checks/transactions/history.ts';
import {
  type KeyCommand,
  type Result,
  submit,
  transactionAnswerOf,
} from '../../scenarios/transactions/calls.ts';
import { type AtomicCalls, failureName } from '../atomic/calls.ts';
import type { ClientsOptions } from '../operation.ts';
import type { PlannedTransaction } from '../plan.ts';
import { Fence, type Ownership } from './fence.ts';
import { ACCOUNTS, balanceOf, LOCK } from './keys.ts';
import { partsOf, READING } from './parts.ts';

type Done = (answer: TransactionAnswer) => void;

/** A request, which a client may send several times. */
interface Call {
  readonly step: PlannedTransaction;
  readonly transaction: Transaction;
  /** Its check is the last operation, and is not part of the history. */
  readonly lock: { readonly ownership: Ownership; readonly onCommit: (revision: bigint) => void } | undefined;
}

const RETRY_MS = 50;
const MANY = 10;
const WIDE = 32;

/** The clients that send a plan's transactions, and their history. */
export class TransactionClients {
  readonly history: Transaction[] = [];
  private readonly options: ClientsOptions;
  private readonly ledgers: readonly AtomicLedger[];
  private readonly calls: AtomicCalls;
  private readonly ticks: Ticks;
  private readonly fence: Fence;

  constructor(options: ClientsOptions, ledgers: readonly AtomicLedger[], calls: AtomicCalls, ticks: Ticks) {
    this.options = options;
    this.ledgers = ledgers;
    this.calls = calls;
    this.ticks = ticks;
    this.fence = new Fence(options, this.ledgerOf(LOCK));
  }

  act(step: PlannedTransaction, done: Done = () => undefined): void {
    const { fence } = this;
    const { verb, id, writer } = step;
    const via = this.coordinator(step.via);
    // One client in four acts as the lock's previous owner.
    const ownership = fence.ownerships.at(writer === 0 ? -2 : -1);
    if (verb === 'acquire' || verb === 'renew' || verb === 'release' || verb === 'fenced') {
      const write = (owner: Ownership) => this.perform(step, partsOf('fenced', step, []), done, owner);
      if (verb === 'acquire' || ownership === undefined) fence.acquire(via, id, write);
      else if (verb === 'fenced') write(ownership);
      else if (verb === 'renew') fence.renew(via, ownership);
      else fence.release(via, ownership, () => fence.acquire(via, id, () => write(ownership)));
    } else if (READING.has(verb)) {
      this.act({ ...step, verb: 'read', retries: step.readRetries ?? 0 }, (read) =>
        read.kind === 'done' ? this.perform(step, partsOf(verb, step, read.answers), done) : done(read),
      );
    } else this.perform(step, partsOf(verb, step, []), done);
  }

  private perform(step: PlannedTransaction, parts: readonly Part[], done: Done, ownership?: Ownership): void {
    const name = `w${step.writer + 1}'s ${step.verb} ${step.id}`;
    const lock = ownership && { ownership, onCommit: this.fence.onSent(name, ownership) };
    const call = { step, transaction: { name, parts, attempts: [] }, lock };
    this.history.push(call.transaction);
    const keys = [...parts.map(({ key }) => key), ...(lock ? [LOCK] : [])];
    if (parts.some(({ command }) => isWrite(command)))
      AtomicLedger.tie(keys.map((key) => this.ledgerOf(key)));
    const attempt = (count: number) =>
      this.send(call, count, (answer) => {
        const isDefinite = answer.kind === 'done' || answer.kind === 'refused';
        if (answer.kind === 'done' && step.readsBack === true) this.readBack(step, parts);
        if (isDefinite || count >= step.retries) done(answer);
        else this.calls.later(RETRY_MS, () => attempt(count + 1));
      });
    attempt(0);
    if (step.retries > 0 && step.repeatMs !== undefined)
      this.calls.later(step.repeatMs, () => this.send(call, 1, () => undefined));
  }

  /** The read races the apply of its key. */
  private readBack(step: PlannedTransaction, parts: readonly Part[]): void {
    const last = parts.slice(-1).map(({ key }) => ({ key, command: undefined }));
    this.perform(
      { ...step, verb: 'read', via: step.via + 1, retries: 0, readsBack: false },
      last,
      () => undefined,
    );
  }

  private send({ step, transaction, lock }: Call, count: number, done: Done): void {
    const { story, narrate } = this.options;
    const { world } = story;
    const { name, parts, attempts } = transaction;
    const { timeoutMs } = step;
    const via = this.coordinator(step.via + count);
    const sentMs = world.nowMs;
    const atMs = Math.floor(world.wallMs(via));
    const isRetry = attempts.some(({ response }) => (response?.answer.kind ?? 'unknown') === 'unknown');
    const writer = step.retries > 0 ? { idempotencyKey: `once-${step.id}`, isRetry } : undefined;
    const commands: KeyCommand[] = parts.map(({ key, command }) => ({
      key: this.ledgerOf(key).key,
      command,
    }));
    if (lock !== undefined)
      commands.push({ key: this.fence.key, command: { kind: 'lock', token: lock.ownership.token } });
    narrate(
      `${name} through ${via} ${JSON.stringify(parts)}${lock ? ` with the token ${lock.ownership.token}` : ''}`,
    );
    const record = this.ticks.attempt(attempts, atMs);
    this.calls.track<TransactionAnswer>({ kind: 'transaction', name, via, timeoutMs }, done, (finish) =>
      submit(world, via, commands, { writer, atMs, timeoutMs }, (result, reports) => {
        const answer = transactionAnswerOf(result, parts);
        const isLockLost = lock !== undefined && answer.kind === 'refused' && answer.index === parts.length;
        record(isLockLost ? { kind: 'none' } : answer);
        const outcome = result.kind === 'failed' ? failureName(result.failure) : result.kind;
        narrate(`${name}: ${outcome}, ${describeTransactionAnswer(answer)}`);
        this.countReach(result, parts.length, reports.at(-1)?.group?.size ?? 1);
        if (isLockLost) lock.ownership.wasRefused = true;
        if (result.kind === 'committed' && result.revision !== undefined) lock?.onCommit(result.revision);
        if (result.kind === 'read' && answer.kind === 'done') this.checkSum(transaction, answer.answers);
        if (result.kind === 'failed' && answer.kind !== 'refused')
          this.calls.checkFailureAmongTransactions({ name, via, timeoutMs }, sentMs, result.failure.code);
        finish(answer, outcome);
      }),
    );
  }

  /** Shows in the summary that the seeds reach groups and wide transactions. */
  private countReach({ kind }: Result, keys: number, members: number): void {
    if (members > 1)
      this.calls.count(`transaction ${kind} in a group of ${members < MANY ? 'a few' : `${MANY} or more`}`);
    if (keys >= WIDE) this.calls.count(`transaction ${kind} with ${WIDE} or more keys`);
  }

  private checkSum({ name, parts }: Transaction, values: readonly Answer[]): void {
    const isChecked = (account: number) =>
      this.ledgerOf(account).isIntact && parts.some(({ key }) => key === account);
    if (!ACCOUNTS.every(isChecked)) return;
    const sum = values.reduce(
      (total, value) => total + (value.kind === 'found' ? balanceOf(value.content) : 0),
      0,
    );
    if (sum !== 0) this.options.blame('I20', `${name} found balances that sum to ${sum}`);
  }

  private ledgerOf(index: number): AtomicLedger {
    return must(this.ledgers[index], 'an atomic key of the plan');
  }

  private coordinator(index: number): string {
    const { coordinators } = this.options.story.world;
    return must(coordinators[index % coordinators.length], 'there is a coordinator');
  }
}
