import { join } from 'node:path';
import { encodeBody } from '@circlet/coordinator/core/request/body.ts';
import { must } from '@circlet/shared/assert.ts';
import { atomicKey } from '@circlet/shared/atomic/key.ts';
import { encodeValue, registerOf, valueOf } from '@circlet/shared/atomic/register.ts';
import { emptyState } from '@circlet/shared/causality/key-state.ts';
import { crc32 } from '@circlet/shared/hash/crc32.ts';
import { temporaryFolder } from '@circlet/shared/testing/temporary-folder.ts';
import type { Intent } from '@circlet/shared/transaction/intent.ts';
import { openRepository } from '@circlet/storage/backup/repository/open.ts';
import { writeBackup } from '@circlet/storage/backup/write-backup.ts';
import type { CutState } from '@circlet/storage/core/backup/snapshot.ts';
import { recordTransactions } from '@circlet/storage/core/backup/transaction-record.ts';
import { MemoryStore } from '@circlet/storage/core/store/memory-store.ts';
import { putRow, stateWith } from '@circlet/storage/testing/rows.ts';
import { expect, test } from 'vitest';
import { callCli } from '../../../testing/in-process.ts';

const NAME = '2026-12-17T060000Z';
const revision = { epoch: 1, count: 1 };
const keyIn = (bucket: string) => atomicKey(Buffer.from(bucket), Buffer.from('k'));

function contentOf(text: string) {
  const body = encodeBody({ contentType: 'text/plain', meta: [], value: Buffer.from(text) });
  return { body, headBytes: body.length - text.length, writtenAtMs: 1, expiresAtMs: undefined };
}

const pending: Intent = {
  mark: 'primary!',
  id: 'primary!',
  primary: keyIn('users'),
  attempt: 'attempt!',
  clockMs: 0,
  leaseMs: 0,
  trace: '',
  write: { revision, counter: undefined, content: contentOf('new') },
  commit: undefined,
};
const other = { ...pending, mark: 'another!' };
const committed = { ...pending, commit: { revision, others: [{ key: keyIn('logins'), mark: other.mark }] } };

const hold = { ...pending, write: { revision, counter: undefined, content: undefined }, updates: [] };
const updateOf = (mark: string, text: string) => ({
  mark,
  revision,
  tag: mark,
  content: contentOf(text),
  receipts: new Uint8Array(0),
  clockMs: 0,
});

/** Backs up a cluster of one node, in which each bucket has the value "old" under its intent. */
async function backUp(
  intents: Record<string, Intent | undefined>,
  cut: CutState | undefined,
  hasServed = true,
) {
  const store = new MemoryStore('0'.repeat(32));
  store.begin();
  if (hasServed) recordTransactions(store);
  for (const [bucket, intent] of Object.entries(intents)) {
    const value = { ...valueOf(registerOf(emptyState, '')), content: contentOf('old'), intent };
    const body = encodeValue({ generation: 'aaaa', epoch: 1 }, 1, value);
    const siblings = stateWith(1).siblings.map((each) => ({ ...each, body, check: crc32(body) }));
    putRow(store, keyIn(bucket), { ...stateWith(1), siblings });
  }
  store.commit();
  const location = temporaryFolder();
  const { format } = await writeBackup({
    store,
    repository: await openRepository(location),
    folder: `a-${NAME}`,
    origin: { cluster: 'shop', clusterMark: '00', node: 'a', epoch: 1 },
    begun: new Date(),
    progress: () => undefined,
    onAllRead: () => ({ id: '1', name: NAME, generation: '61616161', nodes: ['a'], replicas: 1, cut }),
    nextSlice: () => Promise.resolve({ rows: 10, bytes: 1_000 }),
    signal: new AbortController().signal,
  });
  return { format, location, path: join(location, NAME) };
}

test.each([
  ['has committed', 'new', committed],
  ['is pending', 'old', pending],
  ['has aborted', 'old', undefined],
])(
  'if a primary in another bucket %s, an export from a backup has the %s values',
  async (_, value, users) => {
    const { path } = await backUp({ users, logins: other }, 'whole');
    for (const bucket of ['users', 'logins']) {
      const { stdout } = await callCli(['export', bucket, '--from-backup', path]);
      expect(JSON.parse(stdout.toString())).toMatchObject({ atomicKey: 'k', value });
    }
  },
);

// @rule 59
test.each([
  ['has committed', ['user', 'login', 'old'], true],
  ['is pending', ['old', 'old', 'old'], false],
])('if a group %s, an export from a backup has the values %j', async (_, values, isCommitted) => {
  const others = [...committed.commit.others, { key: keyIn('checked'), mark: 'checked!' }];
  const updates = [updateOf(hold.mark, 'user'), updateOf(other.mark, 'login')];
  const holds = {
    users: isCommitted ? { ...hold, commit: { revision, others }, updates } : hold,
    logins: { ...hold, mark: other.mark },
    checked: { ...hold, mark: 'checked!' },
  };
  const { path } = await backUp(holds, 'whole');
  for (const [i, bucket] of Object.keys(holds).entries()) {
    const { stdout } = await callCli(['export', bucket, '--from-backup', path]);
    expect(JSON.parse(stdout.toString())).toMatchObject({ atomicKey: 'k', value: values[i] });
  }
});

// @rule 64
test.each([
  ['staged', ['user', 'login'], true, 9],
  ['been applied and overwritten', ['user', 'old'], false, 1],
  ['never seen it', ['old', 'old'], false, 9],
])(
  'if the other key of a joint commit has %s, an export from a backup has the values %j',
  async (_, values, isStaged, counter) => {
    const { actor } = must(stateWith(1).siblings[0]?.dots[0], 'a sibling has a dot');
    const parts = [
      { key: keyIn('users'), mark: hold.mark, proof: { actor, counter: 9 } },
      { key: keyIn('logins'), mark: other.mark, proof: { actor, counter } },
    ];
    const intents = {
      users: { ...hold, parts, updates: [updateOf(hold.mark, 'user')] },
      logins: isStaged
        ? { ...hold, mark: other.mark, parts, updates: [updateOf(other.mark, 'login')] }
        : undefined,
    };
    const { path, format } = await backUp(intents, 'whole');
    expect(format).toBe(5);
    for (const [i, bucket] of Object.keys(intents).entries()) {
      const { stdout } = await callCli(['export', bucket, '--from-backup', path]);
      expect(JSON.parse(stdout.toString())).toMatchObject({ atomicKey: 'k', value: values[i] });
    }
  },
);

test('a backup with the hold of a group has format 4', async () => {
  expect(await backUp({ users: pending, logins: hold }, 'whole')).toMatchObject({ format: 4 });
});

test('only a backup with an intent has format 3', async () => {
  expect(await backUp({ users: undefined }, 'whole')).toMatchObject({ format: 2 });
  expect(await backUp({ users: pending }, 'whole')).toMatchObject({ format: 3 });
});

test.each([
  ['a write', 'torn', pending],
  ['a check', 'complete', { ...pending, write: undefined }],
])('a backup that is no cut, and has the intent of %s, is %s', async (_, state, users) => {
  const { location } = await backUp({ users }, undefined, false);
  expect((await callCli(['backup', '--from', location])).stdout.toString()).toMatch(` ${state}\n`);
});

test('the listing, verify and export say that a backup is torn', async () => {
  const { location, path } = await backUp({ users: undefined }, undefined);
  expect((await callCli(['backup', '--from', location])).stdout.toString()).toMatch(/ torn\n$/);
  expect((await callCli(['backup', 'verify', path])).stdout.toString()).toContain('a torn backup of 1 node');
  expect((await callCli(['export', 'users', '--from-backup', path])).stderr).toContain('half a transaction');
});
