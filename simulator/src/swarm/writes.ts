import type { Failure, ReadResult } from '@circlet/coordinator/core/client.ts';
import type { CoordinatorResponse } from '@circlet/coordinator/core/responses.ts';
import { must } from '@circlet/shared/assert.ts';
import type { Message } from '@circlet/shared/protocol/message.ts';
import type { Ring } from '@circlet/shared/ring/topology.ts';
import type { ClientCall } from '../world/call.ts';
import type { HeldContext, KeyLedger, WriteRecord } from '../checks/key-ledger.ts';
import type { RequestOptions } from '../scenarios/story.ts';
import type { AnswerChecks, ClaimingWrite } from './answer-checks.ts';
import type { Calls } from './calls.ts';
import { howAsked } from './in-words.ts';
import type { ClientsOptions, Operation } from './operation.ts';
import type { ClientStep } from './plan.ts';
import type { Tally } from './tally.ts';

type Writer = Required<Pick<RequestOptions, 'idempotencyKey' | 'sequence'>>;

interface WriteUnderWay extends ClaimingWrite {
  readonly asking: RequestOptions;
  /** The first is 0: its condition is checked, and it is the client's own. */
  readonly attempt: number;
  /** Of its coordinator, when it was asked. */
  readonly ring: Ring | undefined;
  readonly again: (attempt: number) => void;
}

/** After an unclear answer: at once, or when others have been there. */
const RETRY_MS = [0, 0, 300, 3_000];
/** The attempt that repeats what has been answered. */
const REPEAT = 100;
/** What a lead's clock and a coordinator's estimate of it may differ by, and a slow coordinator's own delay. */
const DEADLINE_SLACK_MS = 12_000;

/** Writes of clients, tried until their outcome is clear, and repeated when it is; the ledger hears of each attempt. */
export class Writes {
  private readonly options: ClientsOptions;
  private readonly calls: Calls;
  private readonly checks: AnswerChecks;
  private readonly tally: Tally;
  /**
   * Writes whose context the coordinator takes from its own read: frames show it. Attempts that their client has given up may
   * still come, each with a context of its own, when a coordinator that hung goes on.
   */
  private readonly open = new Map<string, { readonly record: WriteRecord; readonly ledger: KeyLedger }>();

  /** By client and key: the last sequenced write that succeeded. */
  private readonly writers = new Map<string, Writer>();

  constructor(options: ClientsOptions, calls: Calls, checks: AnswerChecks, tally: Tally) {
    this.options = options;
    this.calls = calls;
    this.checks = checks;
    this.tally = tally;
    const resolve = (message: Message) => {
      if (message.kind !== 'lead') return false;
      const open = this.open.get(message.writeId);
      open?.ledger.resolve(open.record, message.context);
      return false;
    };
    const { world } = options.story;
    world.tap({ from: world.coordinators, kind: 'lead', where: resolve }, 'watch');
  }

  begin(planned: Operation, sent: HeldContext | undefined, value: string): void {
    const operation = { ...planned, step: repeatable(planned.step, sent) };
    const { step, key } = operation;
    const isDelete = step.verb === 'delete' || step.verb === 'blindDelete';
    const asking: RequestOptions = {
      ...this.calls.asking(operation),
      ...(sent && { context: sent.context }),
      ...((step.retries > 0 || step.batch?.isKeyed === true) && { idempotencyKey: `i${step.id}` }),
      ...(step.retries > 0 && step.isSequenced === true && this.nextOf(operation)),
      ...(step.condition === 'absent' && { condition: { kind: 'absent' } }),
      ...(step.condition === 'exists' && { condition: { kind: 'matches', etags: ['*'] } }),
      ...(step.ttlSeconds !== undefined && !isDelete && { ttlSeconds: step.ttlSeconds }),
      returnValue: step.returnValue,
    };
    const readsFirst = sent === undefined && (isDelete || step.condition !== undefined);
    this.tally.writes(step);
    const attempt = (n: number) => {
      const via = this.calls.coordinator(step, n);
      const verb = isDelete ? 'delete' : 'put';
      const how = n > 0 ? `, again (${n})` : '';
      this.calls.tell(
        operation,
        `${verb} ${key.name} as w${step.id}${sent ? ' with a context' : ''} through ${via}${howAsked(asking)}${how}`,
      );
      const claims = this.checks.claimsFor(operation, undefined);
      let record: WriteRecord | undefined;
      const { world } = this.options.story;
      const ring = world.isRunning(via) ? world.coordinator(via).ring : undefined;
      const ask = (onResponse: (call: ClientCall) => void) => {
        const { story } = this.options;
        const call = isDelete
          ? story.remove(via, { ...asking, onResponse })
          : story.put(via, value, { ...asking, onResponse });
        if (call.request.kind !== 'write') throw new Error('a write is asked as a write');
        const { writeId, check, writtenAtMs, ttlSeconds } = call.request.write;
        const hangs = story.world.isFrozen(via);
        const deadlineMs = hangs
          ? Number.POSITIVE_INFINITY
          : call.sentMs + step.quorum.timeoutMs + DEADLINE_SLACK_MS;
        const { ledger } = key;
        record = ledger.attempt({
          writeId,
          name: `w${step.id}`,
          deleted: isDelete,
          isElement: step.verb === 'add',
          check,
          sent,
          readsFirst,
          deadlineMs,
          ...(ttlSeconds !== undefined && { expiresMs: writtenAtMs + ttlSeconds * 1000 }),
        });
        if (readsFirst) this.open.set(writeId, { record, ledger });
        return call;
      };
      this.calls.patiently(operation, via, ask, (call) => {
        const mine = must(record, 'it was begun');
        this.took(
          { ...operation, asking, attempt: n, record: mine, sent, claims, ring, again: attempt },
          call,
        );
      });
    };
    attempt(0);
  }

  /**
   * The next number of the client's writer for this key. As a client library does, it keeps the writer only when the write
   * succeeds, so that the numbers have no gaps.
   */
  private nextOf({ client, key, step }: Operation): Writer {
    const last = this.writers.get(`${client.name} ${key.name}`);
    this.writers.delete(`${client.name} ${key.name}`);
    return { idempotencyKey: last?.idempotencyKey ?? `i${step.id}`, sequence: (last?.sequence ?? 0) + 1 };
  }

  private took(write: WriteUnderWay, call: ClientCall): void {
    const { key, record, step, attempt } = write;
    const { ledger } = key;
    const { response } = call;
    const isRepeat = attempt >= REPEAT;
    const atMs = call.respondedMs ?? this.options.story.world.nowMs;
    if (response?.kind === 'written' || response?.kind === 'read') {
      this.succeeded(write, call, response, atMs);
      return;
    }
    if (response?.kind === 'nothing') {
      this.checks.vouchers(write, call);
      if (!isRepeat) this.tally.success(step);
      this.checks.nothing(write);
    }
    if (
      response?.kind === 'failed' &&
      response.failure.code === 'timeout' &&
      response.failure.outcome === 'none'
    )
      this.options.blame('I12', `${record.name} timed out, and nothing is said to have happened`);
    if (response?.kind === 'failed') this.checks.refusal(write, response.failure.code);
    ledger.conclude(record, response === undefined ? 'unknown' : outcomeOf(response), atMs);
    if (response?.kind === 'failed' && response.failure.code === 'idempotency_mismatch')
      this.options.blame(
        'I12',
        `${record.name} is asked for again as it was, and is said to be another write`,
      );
    if (response?.kind === 'failed' && response.failure.code === 'sequence_passed' && !isRepeat)
      this.options.blame(
        'I12',
        `${record.name} has the highest number of its writer, and is said to be passed`,
      );
    // What it has seen is out of reach, for now or for ever: half of the clients begin anew.
    if (response?.kind === 'failed' && response.failure.code === 'stale_replicas' && step.id % 2 === 0)
      write.client.held.delete(key);
    if (isRepeat) return;
    const isRefused = response !== undefined && isFinal(response);
    if (isRefused) this.tally.refused(step);
    const isOver = response?.kind === 'nothing' || isRefused;
    if (isOver || attempt >= step.retries) write.ended();
    else this.calls.later(RETRY_MS[step.id % 4] ?? 0, () => write.again(attempt + 1));
  }

  private succeeded(
    write: WriteUnderWay,
    call: ClientCall,
    answer: Extract<CoordinatorResponse, { readonly kind: 'written' | 'read' }>,
    atMs: number,
  ): void {
    const { key, client, record, sent, step, attempt } = write;
    const isRepeat = attempt >= REPEAT;
    if (!isRepeat) this.tally.written(step);
    this.acknowledged(write, call, atMs);
    const held =
      answer.kind === 'written'
        ? key.ledger.afterPut(record, answer.context, sent)
        : this.readBack(write, answer.read);
    if (isRepeat) return;
    client.held.set(key, held);
    const { idempotencyKey = '', sequence } = write.asking;
    if (sequence !== undefined) this.writers.set(`${client.name} ${key.name}`, { idempotencyKey, sequence });
    const { repeatMs } = step;
    if (repeatMs !== undefined) this.calls.later(repeatMs, () => write.again(REPEAT));
    write.ended();
  }

  private readBack({ key, client, claims, record, step }: WriteUnderWay, reading: ReadResult): HeldContext {
    const held = this.checks.reading(key, reading, claims, `${client.name}'s put ${step.id}`);
    if (!held.seen.has(record.index)) this.options.blame('I5', `${record.name} is not in what it returned`);
    return held;
  }

  private acknowledged(write: WriteUnderWay, call: ClientCall, atMs: number): void {
    const { key, record } = write;
    if (write.attempt === 0) this.checks.condition(write);
    const { watch } = this.options;
    const { w, pw, sloppy } = call.request.quorum;
    const owners = sloppy ? pw : Math.max(w, pw);
    const any = Math.max(w, pw);
    key.ledger.conclude(record, 'ok', atMs, owners, any);
    const now = must(call.ring, 'it knows the cluster');
    const rings = write.ring === undefined || write.ring === now ? [now] : [write.ring, now];
    watch.placement.checkAcknowledged(key.key, record, { any, owners }, call.sentMs, rings);
  }
}

/** Whatever may be repeated has to name what it replaces: the API refuses what replaces whatever is there. */
function repeatable(step: ClientStep, sent: HeldContext | undefined): ClientStep {
  const isDelete = step.verb === 'delete' || step.verb === 'blindDelete';
  const isFree =
    sent === undefined && (step.condition === 'exists' || (isDelete && step.condition === undefined));
  if (!isFree) return step;
  const { batch, ...rest } = step;
  return { ...rest, retries: 0, repeatMs: undefined, ...(batch && { batch: { ...batch, isKeyed: false } }) };
}

/** Any 4xx to a write means that it did not happen. */
function outcomeOf(answer: CoordinatorResponse): 'none' | 'unknown' {
  if (answer.kind === 'nothing') return 'none';
  if (answer.kind !== 'failed') return 'unknown';
  return 'outcome' in answer.failure ? (answer.failure.outcome ?? 'unknown') : 'none';
}

/** A repeat of the same would be answered the same. */
function isFinal(answer: CoordinatorResponse): boolean {
  const codes: readonly Failure['code'][] = [
    'precondition_failed',
    'too_many_siblings',
    'history_full',
    'idempotency_mismatch',
  ];
  return answer.kind === 'failed' && codes.includes(answer.failure.code);
}
