import { encodeClaim, encodeValue, type RegisterValue } from '../src/atomic/register.ts';
import type { Sibling } from '../src/causality/key-state.ts';
import { crc32 } from '../src/hash/crc32.ts';
import type { Propose } from '../src/protocol/coordinator-node/atomic.ts';

export const GENERATION = 'generation-00001';

export const EMPTY_VALUE: RegisterValue = {
  revision: { epoch: 0, count: 0 },
  tag: 'tag-0000',
  clockMs: 0,
  leadMs: 0,
  receipts: new Uint8Array(0),
  content: undefined,
};

export const PUT: Propose = {
  id: 1,
  deadlineMs: 0,
  key: new Uint8Array(0),
  promised: undefined,
  rival: undefined,
  unavailable: [],
  action: 'put',
  atMs: 1_000,
  condition: 'none',
  tags: [],
  writer: 'writer-1',
  isRetry: false,
  lane: 0,
  sequence: 1,
  fingerprint: 'same',
  ttlSeconds: 0,
  valueBytesMax: 100,
  headBytes: 0,
  check: 0,
  payload: Uint8Array.of(0x37),
};

export function liveValue(text: string, expiresAtMs?: number): RegisterValue {
  const body = new TextEncoder().encode(text);
  return { ...EMPTY_VALUE, content: { body, headBytes: 0, writtenAtMs: 0, expiresAtMs } };
}

export interface SiblingOptions {
  readonly node?: string;
  readonly counter?: number;
  readonly generation?: string;
  readonly epoch?: number;
  readonly round?: number;
}

/** Returns a sibling of an atomic key, written at time 0. */
export function atomicSibling(value: RegisterValue | 'claim', options: SiblingOptions = {}): Sibling {
  const { node = 'a', counter = 1, generation = GENERATION, epoch = 1, round = 1 } = options;
  const term = { generation, epoch };
  const body = value === 'claim' ? encodeClaim(term, round) : encodeValue(term, round, value);
  const dots = [{ actor: `${node}.AAAAAAAAAAA.1`, counter }];
  const writeId = `${node}${counter}`.padEnd(16, '.');
  return { writeId, dots, deleted: false, writtenAtMs: 0, check: crc32(body), body };
}
