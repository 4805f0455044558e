import { LAST_WRITE_WINS } from '@circlet/api/codes.ts';
import { unreachable } from '@circlet/shared/assert.ts';
import type { Context } from '@circlet/shared/causality/context.ts';
import { asOf } from '@circlet/shared/causality/expiry.ts';
import { findWrite, liveSiblings } from '@circlet/shared/causality/key-state.ts';
import type { WriteId } from '@circlet/shared/causality/write-id.ts';
import { TIMEOUT_MS_MIN } from '@circlet/shared/protocol/limits.ts';
import type { FullKey } from '@circlet/shared/ring/key.ts';
import { contextOfLosers, lastWritten, laterThan } from './buckets/last-write.ts';
import type { Reconcile, Resolution } from './buckets/reconcile.ts';
import type { OperationReport } from '../core/rpc/report.ts';
import { type Body, encodeBody } from '../core/request/body.ts';
import { type ClientAnswer, type Condition, overloaded, type Quorum, type Reading } from '../core/client.ts';
import { etagOf } from '../core/request/etag.ts';
import type { WriteTicket, WriteNumbers } from '../core/write/write-numbers.ts';
import { crc32 } from '../node/builtins.ts';
import type { CoordinatorPort, Submission, WriteSubmission } from './port.ts';
import { type Problem, problemOf, invalidParameter } from './problems.ts';
import {
  DamagedValue,
  type Presenter,
  type Representation,
  represent,
  representLast,
} from './representation.ts';
import { type Idempotency, keyedWriteId } from './write-id.ts';

interface Explained {
  /** Takes how the answer came about, if anybody is to know. */
  readonly accounts?: OperationReport[] | undefined;
}

/** Gets and writes of one key, as both surfaces make them: a call of its own, or one operation of a batch. */
export interface Get extends Explained {
  readonly key: FullKey;
  readonly quorum: Quorum;
  readonly sent: SentContext | undefined;
  /** Values shown when there are several. */
  readonly bytesMax: number;
  /** What makes one value of several; undefined leaves that to the client. */
  readonly reconcile: Resolution | undefined;
}

export interface Write extends Explained {
  /** Who writes, by name. */
  readonly principal: string;
  readonly key: FullKey;
  readonly quorum: Quorum;
  readonly method: 'PUT' | 'DELETE';
  /** Of a put. */
  readonly body: Body | undefined;
  /** After which it reads like a deletion, as the client says it: 0 for a value that stays, undefined when that is for the bucket to say. */
  readonly ttlSeconds: number | undefined;
  /** Of the bucket. Not part of what the client asks for: a repeat is one, whatever the bucket says by then. */
  readonly presetTtlSeconds?: number | undefined;
  readonly sent: SentContext | undefined;
  readonly idempotency: Idempotency | undefined;
  readonly condition: Condition | undefined;
  readonly returnValue: boolean;
  readonly bytesMax: number;
  readonly reconcile: Resolution | undefined;
  /** The last write is known to win in the bucket, now: a put without context and condition may replace values unseen. */
  readonly isOverwritten?: boolean;
}

/** A context as it was sent, and what it says. */
export interface SentContext {
  readonly token: string;
  readonly context: Context;
}

export type Result =
  | { readonly kind: 'shown'; readonly representation: Representation }
  | {
      readonly kind: 'done';
      readonly token: string | undefined;
      readonly etag: string | undefined;
      /** It repeated a write that a later one has replaced, so it changed nothing. */
      readonly isSuperseded?: boolean;
    }
  | { readonly kind: 'failed'; readonly problem: Problem };

type WriteAnswer = ClientAnswer & {
  /** In an `lww` bucket: the write was stored before, and readers get a later one. */
  readonly hasLost?: boolean;
};

export interface ObjectRequestsOptions extends Presenter {
  readonly port: CoordinatorPort;
  readonly writeNumbers: WriteNumbers;
  /** Milliseconds since 1970. */
  readonly nowMs: () => number;
  readonly monotonicMs: () => number;
  /** Something that must not happen did. */
  readonly alarm: (event: string, error: unknown) => void;
  /** Of the coordinator itself. */
  readonly isOwn?: true;
}

export class ObjectRequests {
  private readonly options: ObjectRequestsOptions;

  constructor(options: ObjectRequestsOptions) {
    this.options = options;
  }

  /** Throws Refused unless the token was issued for this key. */
  accept(key: FullKey, token: string | undefined): SentContext | undefined {
    return token === undefined ? undefined : { token, context: this.options.tokens.accept(key, token) };
  }

  async get(get: Get): Promise<Result> {
    const { key, quorum, sent } = get;
    const beganMs = this.options.monotonicMs();
    const request = { kind: 'get' as const, key, quorum, atMs: this.nowMs, atLeast: sent?.context };
    const answer = await this.submit(request, get);
    if (answer.kind !== 'read') return this.settled(key, answer, 'get');
    const { reading } = answer;
    const result = await this.shown(get, reading, 'get');
    const isSure = quorum.rIsExplicit && quorum.pr >= quorum.r;
    const isGone = result.kind === 'shown' && result.representation.status === 404;
    if (!isGone || isSure || liveSiblings(asOf(reading.state, reading.atMs)).length === 0) return result;
    // Something lives there, and a deletion has won over it in this bucket: R owners have to say so, as always (rule 7).
    const firm = { ...quorum, rIsExplicit: true, pr: Math.max(quorum.pr, quorum.r) };
    return await this.get({ ...get, quorum: this.left(firm, beganMs) });
  }

  /** Throws Refused when it could not be repeated safely, and says that it will be. */
  async write(write: Write): Promise<Result> {
    const beganMs = this.options.monotonicMs();
    if (await this.isGoneForReaders(write))
      return { kind: 'failed', problem: problemOf(NOTHING_TO_MATCH, 'write') };
    const result = await this.tryWrite({ ...write, quorum: this.left(write.quorum, beganMs) });
    const isTaken = result.kind === 'failed' && result.problem.code === 'precondition_failed';
    return isTaken && write.condition?.kind === 'absent' && write.reconcile !== undefined
      ? await this.writeWhereGone(write, result, beganMs)
      : result;
  }

  /** Something lives there, and yet a get may say 404: where the last write wins, and that was a delete. Then it is what is replaced. */
  private async writeWhereGone(write: Write, taken: Result, beganMs: number): Promise<Result> {
    const seen = await this.get({ ...write, quorum: this.left(write.quorum, beganMs), sent: undefined });
    if (seen.kind === 'failed') return { kind: 'failed', problem: { ...seen.problem, outcome: 'none' } };
    if (seen.kind !== 'shown' || seen.representation.status !== 404) return taken;
    const anew = { ...write, condition: undefined, quorum: this.left(write.quorum, beganMs) };
    if (write.idempotency === undefined) {
      const sent = this.accept(write.key, seen.representation.token);
      return sent === undefined ? taken : await this.tryWrite({ ...anew, sent });
    }
    // The context of this read would be another one at each attempt, and what the client sent is the same.
    if (write.method === 'DELETE') return taken;
    return await this.tryWrite({ ...anew, isOverwritten: true });
  }

  /** One timeout is for all that a request takes. */
  private left(quorum: Quorum, beganMs: number): Quorum {
    const leftMs = Math.floor(quorum.timeoutMs - (this.options.monotonicMs() - beganMs));
    return { ...quorum, timeoutMs: Math.max(TIMEOUT_MS_MIN, leftMs) };
  }

  /** If-Match, where a delete has won for whoever reads, and a value that lost to it is still there. */
  private async isGoneForReaders(write: Write): Promise<boolean> {
    const { condition, reconcile, idempotency } = write;
    if (condition?.kind !== 'matches' || reconcile === undefined || idempotency !== undefined) return false;
    const seen = await this.get({ ...write, sent: undefined });
    return seen.kind === 'shown' && seen.representation.status === 404;
  }

  private async tryWrite(write: Write): Promise<Result> {
    checkRepeatable(write);
    const { key } = write;
    const body = write.body === undefined ? NO_BODY : encodeBody(write.body);
    const { writeId, complete } = this.ticketFor(write, body);
    const request = this.writeRequest(write, body, writeId);
    const answer = hasToWin(write) ? await this.win(write, request) : await this.submit(request, write);
    complete(answer);
    // Beside what has won so far, the tag of this write alone is that of nothing.
    const isAlone = write.method === 'PUT' && !(replacesUnseen(write) && request.write.keyed);
    if (answer.kind !== 'read') return this.settled(key, answer, 'write', isAlone);
    const result = await this.shown(write, answer.reading, 'write');
    if (result.kind !== 'shown' || result.representation.status !== 404) return result;
    // Deleted again before it was read back. A 404 would say that the write did not happen.
    return { kind: 'done', token: result.representation.token, etag: result.representation.etag };
  }

  /**
   * A write of an `lww` bucket. Concurrent puts are siblings until a later one replaces them, so a crowd can fill the key.
   * That refusal wrote nothing, and the next attempt reads the crowd and replaces it.
   */
  private async win(of: Write, request: WriteSubmission): Promise<WriteAnswer> {
    const beganMs = this.options.monotonicMs();
    for (let attempt = 1; ; attempt++) {
      const answer = await this.readThenWin(
        of,
        { ...request, quorum: this.left(request.quorum, beganMs) },
        beganMs,
      );
      const isCrowded = answer.kind === 'failed' && answer.failure.code === 'too_many_siblings';
      if (!isCrowded || !this.mayReplace(of, beganMs) || attempt === CROWDED_ATTEMPTS_MAX) return answer;
    }
  }

  /**
   * Reads the key first, so that the write wins over all that can be read. When replicas fail that read, the write is taken
   * all the same and its time decides. When this coordinator is too busy for it, the write is refused.
   */
  private async readThenWin(of: Write, request: WriteSubmission, beganMs: number): Promise<WriteAnswer> {
    const { key, quorum, write } = request;
    const readMs = this.options.monotonicMs();
    const timeoutMs = Math.max(TIMEOUT_MS_MIN, Math.floor(quorum.timeoutMs / 2));
    // A majority, also where readers ask for less; it gives way to the replicas that can be reached.
    const r = Math.max(quorum.r, Math.floor(this.options.port.cluster.replicas / 2) + 1);
    const reading = { ...quorum, timeoutMs, r, rIsExplicit: false, pr: 0, sloppy: true };
    const read = await this.submit(
      { kind: 'get', key, quorum: reading, atMs: write.writtenAtMs, atLeast: undefined },
      of,
    );
    if (read.kind === 'failed' && read.failure.code === 'overloaded')
      return { kind: 'failed', failure: overloaded('none') };
    const inTime = { ...request, quorum: this.left(quorum, readMs) };
    if (read.kind !== 'read') return await this.submit(inTime, of);
    const context = this.mayReplace(of, beganMs) ? contextOfLosers(read.reading, write) : request.context;
    const answer = await this.submit(
      { ...inTime, context, write: laterThan(read.reading, write, context) },
      of,
    );
    // A repeat keeps the time of its first attempt, so it does not win over what was written since.
    const { state } = read.reading;
    const hasLost =
      findWrite(state, write.writeId) !== undefined &&
      lastWritten(this.options.etagKey, state.siblings)?.writeId !== write.writeId;
    return hasLost ? { ...answer, hasLost } : answer;
  }

  private mayReplace(write: Write, beganMs: number): boolean {
    return replacesUnseen(write) && this.options.monotonicMs() - beganMs <= REPLACE_WITHIN_MS;
  }

  private ticketFor(
    { principal, key, method, ttlSeconds, sent, condition, idempotency }: Write,
    body: Uint8Array,
  ): WriteTicket {
    if (idempotency === undefined) return this.options.writeNumbers.issue(key);
    const etags = condition?.kind === 'matches' ? condition.etags : undefined;
    const writeId = keyedWriteId({
      principal,
      key,
      method,
      idempotency,
      body,
      ttlSeconds,
      context: sent?.token,
      etags,
    });
    return { writeId, complete: () => undefined };
  }

  private writeRequest(write: Write, body: Uint8Array, writeId: WriteId): WriteSubmission {
    const { key, quorum, method, ttlSeconds, sent, condition, returnValue, idempotency } = write;
    const livesSeconds = ttlSeconds ?? write.presetTtlSeconds ?? 0;
    return {
      kind: 'write',
      key,
      quorum,
      write: {
        writeId,
        keyed: idempotency !== undefined,
        isSequenced: idempotency?.sequence !== undefined,
        deleted: method === 'DELETE',
        writtenAtMs: this.nowMs,
        ttlSeconds: livesSeconds > 0 ? livesSeconds : undefined,
        check: crc32(body),
        body,
      },
      context: sent?.context,
      condition,
      returnValue,
    };
  }

  private get nowMs(): number {
    return Math.max(0, Math.floor(this.options.nowMs()));
  }

  /** A rejection is a bug in the pod, and by then the request may have been sent. */
  private async submit(request: Submission, { accounts }: Explained): Promise<ClientAnswer> {
    try {
      const { port, isOwn } = this.options;
      const isExplained = accounts !== undefined;
      const answer = await port.submit(
        isExplained || isOwn
          ? { ...request, ...(isExplained && { isExplained }), ...(isOwn && { isOwn }) }
          : request,
      );
      accounts?.push(...(answer.accounts ?? []));
      return answer;
    } catch (error) {
      this.options.alarm('submit_failed', error);
      const outcome = request.kind === 'write' ? 'unknown' : undefined;
      return { kind: 'failed', failure: { code: 'internal', outcome } };
    }
  }

  private async shown(asked: Get | Write, reading: Reading, request: 'get' | 'write'): Promise<Result> {
    const { key, bytesMax, reconcile } = asked;
    try {
      if (reconcile === LAST_WRITE_WINS)
        return { kind: 'shown', representation: representLast(this.options, key, reading) };
      const all = represent(this.options, key, reading, bytesMax);
      return { kind: 'shown', representation: reconcile ? await reconciled(key, all, reconcile) : all };
    } catch (error) {
      this.options.alarm(error instanceof DamagedValue ? 'value_damaged' : 'value_unreadable', error);
      return { kind: 'failed', problem: problemOf({ code: 'internal', outcome: undefined }, request) };
    }
  }

  private settled(
    key: FullKey,
    answer: Exclude<WriteAnswer, { readonly kind: 'read' }>,
    request: 'get' | 'write',
    isTagged = false,
  ): Result {
    const { tokens, etagKey } = this.options;
    switch (answer.kind) {
      case 'written': {
        const etag = isTagged ? etagOf(etagKey, [answer.writeId]) : undefined;
        const token = tokens.issue(key, answer.context);
        const isSuperseded = answer.context.superseded === answer.writeId || answer.hasLost === true;
        return { kind: 'done', token, etag, ...(isSuperseded && { isSuperseded }) };
      }
      case 'nothing': {
        // Nothing was ever there, or tombstones, which the client may name when it creates the key again.
        const isEmpty = answer.context.history.actors.length === 0;
        return {
          kind: 'done',
          token: isEmpty ? undefined : tokens.issue(key, answer.context),
          etag: undefined,
        };
      }
      case 'failed':
        return {
          kind: 'failed',
          problem: { ...problemOf(answer.failure, request), ...whyOf(answer) },
        };
      default:
        return unreachable(answer);
    }
  }
}

/** For want of replicas alone: nothing else is about them. */
function whyOf({ failure, accounts }: Extract<ClientAnswer, { kind: 'failed' }>): Pick<Problem, 'accounts'> {
  const isForReplicas = ['quorum_unavailable', 'timeout', 'stale_replicas'].includes(failure.code);
  return isForReplicas && accounts !== undefined ? { accounts } : {};
}

/** A slower read replaces nothing: the bucket may keep siblings by now, and such a change is in force within five seconds. */
const REPLACE_WITHIN_MS = 1_000;
const CROWDED_ATTEMPTS_MAX = 8;

const NOTHING_TO_MATCH = { code: 'precondition_failed', etag: undefined } as const;

/**
 * One value under the tag and the context of all that it was made of, so whoever writes next with that context resolves them;
 * or the siblings, with the reason why they were not merged.
 * The value is not written back: that could undo a removal that a client made of these very siblings (protocol.md, rule 16).
 */
async function reconciled(
  key: FullKey,
  representation: Representation,
  reconcile: Reconcile,
): Promise<Representation> {
  const { status, parts, etag, token } = representation;
  if (status !== 300) return representation;
  // Without tag or token not all siblings are here, or nobody could name them in the next write.
  if (etag === undefined || token === undefined) return { ...representation, unmerged: 'too_large' };
  const one = (await reconcile(key, parts)) ?? 'threw';
  if (typeof one === 'string') return { ...representation, unmerged: one };
  return {
    ...representation,
    status: one.deleted ? 404 : 200,
    parts: [{ ...one, etag }],
    isOfNow: true,
  };
}

/**
 * A write has one context, however often it is tried (protocol.md, rule 1). One that replaces whatever is there takes another one
 * at each attempt: repeated where another write had been acknowledged since, it would replace that too; and two of them, each
 * repeated on the other's side of a partition, would replace each other.
 */
function checkRepeatable({ method, condition, idempotency, sent }: Write): void {
  const isOverAnything = condition === undefined ? method === 'DELETE' : isAnything(condition);
  if (!isOverAnything || idempotency === undefined || sent !== undefined) return;
  throw invalidParameter(
    'circlet_context',
    'A delete, or a put with "If-Match: *", under an Idempotency-Key has to name what it replaces: get the key, and send its Circlet-Context. If it has none, nothing is there to be replaced.',
  );
}

/** A delete or a conditional write without a context needs no more: it replaces all that its own read finds. */
function hasToWin({ reconcile, method, sent, condition }: Write): boolean {
  return (
    reconcile === LAST_WRITE_WINS && (sent !== undefined || (method === 'PUT' && condition === undefined))
  );
}

function replacesUnseen({ isOverwritten, method, sent, condition }: Write): boolean {
  return isOverwritten === true && method === 'PUT' && sent === undefined && condition === undefined;
}

function isAnything(condition: Condition): boolean {
  return condition.kind === 'matches' && condition.etags.includes('*');
}

/** A tombstone's body is empty. */
const NO_BODY = new Uint8Array(0);
