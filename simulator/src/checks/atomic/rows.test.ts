import { etagOfTag } from '@circlet/coordinator/core/atomic/etag.ts';
import { encodeValue } from '@circlet/shared/atomic/register.ts';
import { crc32 } from '@circlet/shared/hash/crc32.ts';
import type { Intent } from '@circlet/shared/transaction/intent.ts';
import { describe, expect, it } from 'vitest';
import { isAtOrAfter } from './rows.ts';
import { voteOf } from './stored.ts';

const GENERATION = 'gene';
const ID = 'transfer';
const revision = (count: number) => ({ epoch: 0, count });
const WRITE = {
  revision: revision(6),
  counter: undefined,
  content: { writtenAtMs: 0, expiresAtMs: undefined, headBytes: 0, body: new Uint8Array() },
};

/** Returns the vote for a deleted key at revision 5, with an intent to write it. */
function prepared(fields: Partial<Intent>) {
  const intent = {
    mark: 'its mark',
    id: ID,
    primary: new Uint8Array(1),
    attempt: 'attempt1',
    clockMs: 0,
    leaseMs: 0,
    trace: '',
    write: WRITE,
    commit: undefined,
    ...fields,
  };
  const value = { revision: revision(5), tag: 'previous', clockMs: 0, leadMs: 0, content: undefined, intent };
  const body = encodeValue({ generation: GENERATION, epoch: 1 }, 1, { ...value, receipts: new Uint8Array() });
  const dots = [{ actor: 'a', counter: 1 }];
  return voteOf({ writeId: '', dots, deleted: false, writtenAtMs: 0, check: crc32(body), body }, GENERATION);
}

const found = (at: bigint) => ({ kind: 'found' as const, revision: at, etag: etagOfTag(ID), content: '' });

describe('an intent as the holder of a version that a client was shown', () => {
  it.each([6n, 9n])("stands for its transaction's write, which the commit has given revision %d", (at) => {
    expect(isAtOrAfter(prepared({}), found(at))).toBe(true);
  });

  it.each([
    { what: "another transaction's write", intent: { id: 'another1' } },
    {
      what: 'a revision below the least that it can take',
      intent: { write: { ...WRITE, revision: revision(7) } },
    },
    { what: 'any write if it only checks', intent: { write: undefined } },
    { what: 'a value if it deletes', intent: { write: { ...WRITE, content: undefined } } },
    { what: 'the write of a primary that lacks the commit', intent: { mark: ID } },
  ])('does not stand for $what', ({ intent }) => {
    expect(isAtOrAfter(prepared(intent), found(6n))).toBe(false);
  });
});
