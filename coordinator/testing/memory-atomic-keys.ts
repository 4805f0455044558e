import { applyPatch } from '@circlet/shared/atomic/patch.ts';
import { latin1 } from '@circlet/shared/codec/bytes.ts';
import type {
  AtomicAction,
  AtomicFailure,
  AtomicRequest,
  AtomicResult,
  AtomicValue,
} from '../src/core/atomic/contract.ts';
import { decodeBody, encodeBody, NO_META } from '../src/core/request/body.ts';

type Write = Exclude<AtomicAction, { readonly kind: 'get' }>;
type Change = Exclude<Write, { readonly kind: 'touch' }>;
type Content = Pick<AtomicValue, 'body' | 'expiresAtMs'> & { readonly counter?: number | undefined };

/** Revisions start here, so that a detour through a JavaScript number would show. */
export const FIRST_REVISION = 2n ** 63n + 1n;

/** Atomic keys in one map, with the real patch code. It keeps no receipts, so it applies every retry. */
export class MemoryAtomicKeys {
  private readonly values = new Map<string, AtomicValue>();
  private nextRevision = FIRST_REVISION;

  liveKeys(atMs: number): readonly Buffer[] {
    return [...this.values.keys()]
      .filter((name) => this.valueOf(name, atMs) !== undefined)
      .map((name) => Buffer.from(name, 'latin1'));
  }

  run({ key, action, atMs }: Omit<AtomicRequest, 'id'>): AtomicResult {
    const name = latin1(key);
    const before = this.valueOf(name, atMs);
    if (action.kind === 'get')
      return before === undefined ? { kind: 'absent' } : { kind: 'found', ...before };
    if (!holds(action, before))
      return { kind: 'failed', failure: { code: 'precondition_failed', etag: before?.etag } };
    if (action.kind === 'touch') return this.touch(name, before, endOf(action.ttlSeconds, atMs));
    const content = contentAfter(action, before, atMs);
    if (content !== undefined && 'code' in content) return { kind: 'failed', failure: content };
    const revision = this.nextRevision++;
    const value = content && { ...content, etag: `"${revision.toString(16)}"`, revision, writtenAtMs: atMs };
    if (value === undefined) this.values.delete(name);
    else this.values.set(name, value);
    const existed = before !== undefined;
    return {
      kind: 'written',
      etag: value?.etag,
      revision,
      counter: content?.counter,
      existed,
      isRepeat: false,
      expiresAtMs: value?.expiresAtMs,
    };
  }

  private touch(name: string, value: AtomicValue | undefined, expiresAtMs: number | undefined): AtomicResult {
    if (value === undefined)
      return { kind: 'failed', failure: { code: 'precondition_failed', etag: undefined } };
    this.values.set(name, { ...value, expiresAtMs });
    const { etag, revision } = value;
    return {
      kind: 'written',
      etag,
      revision,
      counter: undefined,
      existed: true,
      isRepeat: false,
      expiresAtMs,
    };
  }

  private valueOf(name: string, atMs: number): AtomicValue | undefined {
    const value = this.values.get(name);
    return value?.expiresAtMs !== undefined && value.expiresAtMs <= atMs ? undefined : value;
  }
}

function holds({ condition }: Write, value: AtomicValue | undefined): boolean {
  if (condition === undefined) return true;
  if (condition.kind === 'revision') return condition.revision === value?.revision;
  const etag = value?.etag;
  if (condition.kind === 'absent') return etag === undefined;
  return etag !== undefined && condition.etags.some((tag) => tag === '*' || tag === etag);
}

function contentAfter(
  write: Change,
  before: AtomicValue | undefined,
  atMs: number,
): Content | AtomicFailure | undefined {
  if (write.kind === 'delete') return undefined;
  const ttlIf = write.ttlIf ?? (write.kind === 'patch' ? 'no_value' : undefined);
  const kept = ttlIf === 'no_value' ? before : ttlIf && before?.expiresAtMs;
  const expiresAtMs = kept === undefined ? endOf(write.ttlSeconds, atMs) : before?.expiresAtMs;
  if (write.kind === 'put') return { body: write.body, expiresAtMs };
  const old = before && decodeBody(before.body);
  const result = applyPatch(old?.value, write.patch);
  if (result.kind === 'refused')
    return { code: result.reason, index: result.index, expiresAtMs: before?.expiresAtMs };
  const { value, counter } = result;
  if (value.length > write.valueBytesMax) return { code: 'value_too_large', bytes: value.length };
  const body = encodeBody({ contentType: 'application/json', meta: NO_META, ...old, value });
  return { body, counter, expiresAtMs };
}

function endOf(ttlSeconds: number | undefined, atMs: number): number | undefined {
  return ttlSeconds === undefined ? undefined : atMs + ttlSeconds * 1000;
}
