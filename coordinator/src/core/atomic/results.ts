import { decodeReceipt, RECEIPT_MS } from '@circlet/shared/atomic/receipts.ts';
import { registerOf, type RegisterValue, valueOf } from '@circlet/shared/atomic/register.ts';
import { revisionNumber } from '@circlet/shared/atomic/revision.ts';
import type { KeyState } from '@circlet/shared/causality/key-state.ts';
import { decodeState } from '@circlet/shared/causality/state-codec.ts';
import { DecodeError } from '@circlet/shared/codec/bytes.ts';
import type { Propose, ProposeReply } from '@circlet/shared/protocol/coordinator-node/atomic.ts';
import type { AtomicFailure, AtomicResult, AtomicValue } from './contract.ts';
import { etagOfTag } from './etag.ts';

/** A value that was chosen, and the state that it was taken from. */
export interface RegisterRead {
  readonly value: RegisterValue;
  readonly state: KeyState;
}

/** A lead's verdict for which a majority has voted, with the value after it. */
export interface Voted extends RegisterRead {
  readonly reply: ProposeReply;
  readonly isReplay: boolean;
}

/** Throws DecodeError if the value is corrupt. */
export function decodeVerdict(reply: ProposeReply, isReplay: boolean, generation: string): Voted {
  const state = decodeState(reply.state);
  return { value: valueOf(registerOf(state, generation)), state, reply, isReplay };
}

/** Converts the verdict on a write. Throws DecodeError if it makes no sense. */
export function resultOfVerdict({ reply, value, isReplay }: Voted, action: Propose['action']): AtomicResult {
  const { verdict, detail } = reply;
  const expiresAtMs = value.content?.expiresAtMs;
  switch (verdict) {
    case 'applied':
    case 'repeated': {
      const { tag, revision, counter, existed } = decodeReceipt(reply.receipt);
      return {
        kind: 'written',
        etag: action === 'delete' ? undefined : etagOfTag(tag),
        revision: revisionNumber(revision),
        counter: action === 'touch' ? undefined : counter,
        existed,
        isRepeat: verdict === 'repeated',
        isReplay,
        expiresAtMs: action === 'touch' ? counter : expiresAtMs,
      };
    }
    case 'precondition_failed':
      return refused({ code: verdict, etag: etagAtRefusal(reply, value) }, reply);
    case 'wrong_type':
    case 'out_of_range':
      return refused({ code: verdict, index: detail, expiresAtMs }, reply);
    case 'value_too_large':
      return refused({ code: verdict, bytes: detail }, reply);
    case 'history_full':
      return failed({ code: verdict, retryAfterMs: detail || RECEIPT_MS });
    case 'sequence_passed':
    case 'idempotency_mismatch':
      return failed({ code: verdict });
    default:
      throw new DecodeError('a verdict without a result');
  }
}

export function resultOfRead(value: RegisterValue): AtomicResult {
  const live = liveValue(value);
  if (live === undefined) return ABSENT;
  const { body, etag, revision, writtenAtMs, expiresAtMs } = live;
  return { kind: 'found', body, etag, revision, writtenAtMs, expiresAtMs };
}

export function failed(failure: AtomicFailure): AtomicResult {
  return { kind: 'failed', failure };
}

/** A read has no outcome, even if it has failed in a step that writes. */
export function withoutOutcome<F extends { readonly code: string }>(failure: F): F {
  return 'outcome' in failure ? { ...failure, outcome: undefined } : failure;
}

function refused(failure: AtomicFailure, { receipt }: ProposeReply): AtomicResult {
  return receipt.length === 0 ? failed(failure) : { kind: 'failed', failure, isFinal: true };
}

/** A recorded refusal is repeated with the tag that it found, which may since have been replaced. */
function etagAtRefusal({ receipt }: ProposeReply, value: RegisterValue): string | undefined {
  if (receipt.length === 0) return liveValue(value)?.etag;
  const { existed, tag } = decodeReceipt(receipt);
  return existed ? etagOfTag(tag) : undefined;
}

export function liveValue({ content, tag, revision }: RegisterValue): AtomicValue | undefined {
  if (content === undefined) return undefined;
  const { body, writtenAtMs, expiresAtMs } = content;
  return { body, etag: etagOfTag(tag), revision: revisionNumber(revision), writtenAtMs, expiresAtMs };
}

const ABSENT: AtomicResult = { kind: 'absent' };
