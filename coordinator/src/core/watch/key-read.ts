import { revisionNumber } from '@circlet/shared/atomic/revision.ts';
import { hasExpired } from '@circlet/shared/causality/expiry.ts';
import type { KeyState } from '@circlet/shared/causality/key-state.ts';
import { digestOf } from '@circlet/shared/causality/state-codec.ts';
import { endOf } from '@circlet/shared/causality/ttl.ts';
import { latin1 } from '@circlet/shared/codec/bytes.ts';
import type { SipKey } from '@circlet/shared/hash/siphash.ts';
import type { FullKey } from '@circlet/shared/ring/key.ts';
import type { AtomicValue } from '../atomic/contract.ts';
import type { RegisterRead } from '../atomic/results.ts';
import type { ReadResult } from '../client.ts';
import type { WatchChange } from './contract.ts';

/** The result of one read of a watched key. */
export interface KeyRead {
  /** The key as a binary string. */
  readonly name: string;
  readonly change: WatchChange;
  /** Of the state that the event shows. If the read merged differing replicas, no owner may have it yet. */
  readonly digest: string;
  /** Two reads of a key with one version tell a client the same. */
  readonly version: string;
  readonly bytes: number;
  /** When the next of its values expires, in milliseconds since 1970. Infinite if none does. */
  readonly expiresAtMs: number;
}

export function keyReadOf(digestKey: SipKey, key: FullKey, read: ReadResult): KeyRead {
  const { state, atMs } = read;
  const digest = latin1(digestOf(digestKey, state));
  const live = state.siblings.filter((sibling) => !sibling.deleted && !hasExpired(sibling, atMs));
  return {
    name: latin1(key),
    change: { kind: 'change', key, result: { kind: 'read', read } },
    digest,
    version: `${digest} ${live.length}`,
    bytes: bytesOf(key, state),
    expiresAtMs: Math.min(...live.map((sibling) => endOf(sibling))),
  };
}

/** `state` is the row from which a linearizable get took `value`. Claims and receipts change its digest only. */
export function atomicKeyReadOf(
  digestKey: SipKey,
  key: FullKey,
  value: (AtomicValue & { readonly atMs: number }) | undefined,
  { state, value: register }: RegisterRead,
): KeyRead {
  const revision = revisionNumber(register.revision);
  const result: WatchChange['result'] =
    value === undefined
      ? { kind: 'absent', revision: revision === 0n ? undefined : revision }
      : { ...value, kind: 'found' };
  return {
    name: latin1(key),
    change: { kind: 'change', key, result },
    digest: latin1(digestOf(digestKey, state)),
    version: `${revision} ${value?.etag} ${value?.expiresAtMs}`,
    bytes: bytesOf(key, state),
    expiresAtMs: value?.expiresAtMs ?? Infinity,
  };
}

function bytesOf(key: FullKey, { siblings }: KeyState): number {
  return siblings.reduce((sum, { body }) => sum + body.length, key.length);
}
