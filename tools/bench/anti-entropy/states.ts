import { crc32 } from 'node:zlib';
import { type Dot, makeActor } from '@circlet/shared/causality/dot.ts';
import { historyOf } from '@circlet/shared/causality/history.ts';
import type { KeyState, WriteId } from '@circlet/shared/causality/key-state.ts';
import { md5 } from '@circlet/shared/hash/md5.ts';
import { sipKey } from '@circlet/shared/hash/siphash.ts';
import { fullHash } from '@circlet/shared/merkle/hash.ts';
import { type FullKey, fullKey } from '@circlet/shared/ring/key.ts';
import { positionOf, prefixOf } from '@circlet/shared/ring/position.ts';
import { encodeRow, stateFields } from '@circlet/storage/core/store/row.ts';
import type { Locator } from '@circlet/storage/core/store/store.ts';

/**
 * Generates the state of key number `n` after `version` successive overwrites. Like nearly every real key, it
 * has one sibling with one dot, minted in an earlier boot of a node. Ids and values do not repeat, so nothing
 * is smaller or cheaper than in production.
 */
export const CLUSTER_KEY = sipKey(new Uint8Array(16).fill(7));
const VALUE_BYTES = 256;
/**
 * Must differ from the running boot: a node that sees dots of its current boot that it did not mint concludes
 * that it has a clone.
 */
const EARLIER_BOOT = 'earlierboot';

const text = new TextEncoder();
const bucket = text.encode('bench');

function keyOf(n: number): FullKey {
  return fullKey(bucket, text.encode(`k${String(n).padStart(8, '0')}`));
}

export function locate(n: number): Locator {
  const key = keyOf(n);
  return { prefix: prefixOf(positionOf(key)), key };
}

export function writeIdOf(n: number, version: number): WriteId {
  return fullHash(md5(text.encode(`write ${version} of ${n}`)));
}

export function stateOf(n: number, version: number): KeyState {
  const actor = makeActor('storage-0', EARLIER_BOOT, n + 1);
  const dots: Dot[] = Array.from({ length: version }, (_, i) => ({ actor, counter: i + 1 }));
  const body = bodyOf(n, version);
  const sibling = {
    writeId: writeIdOf(n, version),
    dots: dots.slice(-1),
    deleted: false,
    writtenAtMs: 1_700_000_000_000 + n,
    check: crc32(body),
    body,
  };
  return { siblings: [sibling], history: historyOf(dots), supersededIds: [] };
}

/** Returns the row of an owner that knows the write to be single-attempt, as nearly all writes are. */
export function rowOf(n: number, version: number): Uint8Array {
  const local = {
    own: undefined,
    suspectSince: undefined,
    changedIn: 1,
    hintSlots: 0,
    covered: [],
    hintedAtMs: 0,
  };
  const fields = stateFields(CLUSTER_KEY, stateOf(n, version), new Set([writeIdOf(n, version)]));
  return encodeRow({ ...fields, ...local });
}

function bodyOf(n: number, version: number): Uint8Array {
  const body = new Uint8Array(VALUE_BYTES);
  let word = (n * 0x9e3779b1 + version) | 0;
  for (let i = 0; i < VALUE_BYTES; i++) {
    // A 32-bit generator is enough to make the bytes differ from key to key.
    word = (Math.imul(word, 1_664_525) + 1_013_904_223) | 0;
    body[i] = word >>> 24;
  }
  return body;
}
