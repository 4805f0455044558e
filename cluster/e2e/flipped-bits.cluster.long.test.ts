import { readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { connect } from '@circlet/client/index.ts';
import { must } from '@circlet/shared/assert.ts';
import { afterEach, beforeAll, describe, expect, it } from 'vitest';
import { flipBitIn } from '../../storage/testing/durable/flip.ts';
import { circlet } from '../testing/circlet.ts';
import { nodes, preferenceList } from '../testing/client.ts';
import { type LocalCluster, startLocalCluster } from '../testing/local-cluster.ts';
import { allowLoggedErrors } from '../testing/logged-errors.ts';
import { until, untilSucceeds } from '../testing/until.ts';

// Each flipped bit may cost the rows of one block of RocksDB, and one row of SQLite.
const ROWS_PER_BLOCK = 16;
const KEYS = 200;
const ALL = Array.from({ length: KEYS }, (_, i) => i);

let cluster: LocalCluster;
let url: string;

beforeAll(() =>
  allowLoggedErrors(
    'machine_discarded',
    'store_failed',
    'store_salvaged',
    'row_suspect',
    'row_lost',
    'hint_lost',
  ),
);
afterEach(() => cluster.down());

const nameOf = (node: number) => `storage-${node}`;
const dataDirOf = (node: number) => must(cluster.layout.storage[node], 'a node').dataDir;
const logOf = (node: number) =>
  readFileSync(join(cluster.layout.shape.dataDir, `logs/${nameOf(node)}.log`), 'utf8');
const valueOf = (kind: string, i: number) => `<${kind} ${i}>`.padEnd(300, '.');

async function start(engine: string, storage: number): Promise<void> {
  const envOfRole = { storage: { CIRCLET_ENGINE: engine }, coordinator: {} };
  cluster = await startLocalCluster({ storage, replicas: Math.min(3, storage), vnodes: 16, envOfRole });
  url = must(cluster.urls[0], 'a coordinator');
}

/** Writes ordinary keys, and pairs of atomic keys in transactions. */
async function write(numbers: readonly number[], { isAtomicToo = true } = {}): Promise<void> {
  const client = connect({ url });
  const atomic = client.atomic<string>('atomic');
  for (const i of numbers) {
    await client.raw.put('plain', `k${i}`, valueOf('plain', i));
    if (isAtomicToo)
      await client
        .transaction()
        .set(atomic, `a${i}`, valueOf('a', i))
        .set(atomic, `b${i}`, valueOf('b', i))
        .commit();
  }
}

/** Reads every key once, and returns the status of each that does not have its value. */
async function unread(numbers: readonly number[], kinds = ['plain', 'a', 'b']): Promise<number[]> {
  const statuses: number[] = [];
  for (const i of numbers)
    await Promise.all(
      kinds.map(async (kind) => {
        const path = kind === 'plain' ? `kv/plain/k${i}` : `atomic/atomic/${kind}${i}`;
        const response = await fetch(`${url}/v1/${path}?timeout=1000`);
        if (!(await response.text()).includes(valueOf(kind, i))) statuses.push(response.status);
      }),
    );
  return statuses;
}

async function stop(...numbers: readonly number[]): Promise<void> {
  await Promise.all(numbers.map((node) => cluster.supervisor.stop(nameOf(node))));
}

function flip(node: number, kind: string, i: number): void {
  expect(flipBitIn(dataDirOf(node), `<${kind} ${i}>`)).toBeGreaterThan(0);
}

/** Starts nodes, and restarts those that exit, as Kubernetes does, until `damaged` have dealt with their flipped bits. */
async function run(
  numbers: readonly number[],
  damaged: readonly number[],
  read: () => Promise<unknown>,
): Promise<void> {
  const starts: Promise<unknown>[] = [];
  const isRunning = (node: number) => cluster.supervisor.isRunning(nameOf(node));
  await until(
    'the damage is dealt with',
    async () => {
      // A node can exit before it is ready, or wait for one that has exited.
      for (const node of numbers.filter((each) => !isRunning(each)))
        starts.push(cluster.supervisor.start(nameOf(node)).catch((error) => error));
      await read();
      return (
        numbers.every(isRunning) &&
        damaged.every((node) => /store_salvaged|row_suspect|hint_lost/.test(logOf(node)))
      );
    },
    90_000,
  );
  await Promise.all(starts);
  for (const node of numbers) expect(logOf(node)).not.toContain('store_set_aside');
}

const readAllOwners = (...paths: readonly string[]) =>
  Promise.all(paths.map(async (path) => (await fetch(`${url}/v1/${path}timeout=500`)).text()));

describe.each(['sqlite', 'rocksdb'])('on %s', (engine) => {
  it('a flipped bit in the only copy fails the reads of its block, and reports no key as not found', async () => {
    await start(engine, 1);
    await write(ALL);
    await stop(0);
    flip(0, 'a', 70);
    await run([0], [0], () => readAllOwners('atomic/atomic/a70?'));
    const statuses = await unread(ALL);
    expect(new Set(statuses)).toEqual(new Set([503]));
    expect(statuses.length).toBeLessThanOrEqual(ROWS_PER_BLOCK);
  });

  it('flipped bits on two of three nodes lose nothing, and the cluster takes every kind of write', async () => {
    await start(engine, 3);
    await write(ALL);
    await circlet(cluster, 'wait');
    const disks = (await nodes(url)).map(({ id }) => id);
    await stop(0, 1, 2);
    flip(0, 'plain', 70);
    flip(1, 'b', 140);
    await run([0, 1, 2], [0, 1], () => readAllOwners('kv/plain/k70?r=all&', 'atomic/atomic/b140?'));
    await write([KEYS, KEYS + 1]);
    // A key in both blocks waits for its repair.
    await expect.poll(() => unread([...ALL, KEYS]), { timeout: 100_000 }).toEqual([]);
    expect((await nodes(url)).map(({ id }) => id)).toEqual(disks);
  });

  it('a flipped bit beside a node that is down leaves the other keys writable', async () => {
    await start(engine, 3);
    await stop(2);
    await write(ALL);
    await stop(0);
    flip(0, 'plain', 70);
    await run([0], [0], () => readAllOwners('kv/plain/k70?'));
    await write([KEYS, KEYS + 1]);
    await cluster.supervisor.start(nameOf(2));
    await expect.poll(() => unread([...ALL, KEYS]), { timeout: 100_000 }).toEqual([]);
  });

  it('a node with a flipped bit keeps the writes of which it has the last copy', async () => {
    allowLoggedErrors('majority_lost');
    await start(engine, 3);
    await write([KEYS]);
    await stop(1);
    await write(ALL);
    await stop(0, 2);
    rmSync(dataDirOf(2), { recursive: true });
    flip(0, 'plain', KEYS);
    await run([0, 1, 2], [0], () => readAllOwners(`kv/plain/k${KEYS}?r=all&`));
    await circlet(cluster, 'wait', '--for', '90s');
    await expect
      .poll(async () => (await unread(ALL)).length, { timeout: 60_000 })
      .toBeLessThanOrEqual(ROWS_PER_BLOCK);
  });

  it('a fallback with a flipped bit in a hint raises an alarm, and delivers its other hints', async () => {
    await start(engine, 4);
    await stop(3);
    await write(ALL, { isAtomicToo: false });
    await until('the fallbacks report their hints', async () =>
      (await nodes(url)).some(({ hints }) => (hints.held ?? 0) > 10),
    );
    const owners = async (i: number) => await preferenceList(url, 'plain', `k${i}`);
    const lists = await Promise.all(ALL.map(owners));
    const hinted = lists.findIndex((list) => !list.slice(0, 3).includes(nameOf(0)));
    await stop(0);
    flip(0, 'plain', hinted);
    await run([0], [0], async () => undefined);
    await expect.poll(() => logOf(0)).toContain('hint_lost');
    await cluster.supervisor.start(nameOf(3));
    await until('no hint is left', async () => (await nodes(url)).every(({ hints }) => hints.held === 0));
    expect(await unread(ALL, ['plain'])).toEqual([]);
  });

  it('a node that has set its store aside founds no empty cluster, unless it is told to', async () => {
    allowLoggedErrors('store_set_aside', 'founding_refused');
    await start(engine, 1);
    await write([0]);
    await stop(0);
    flipBitIn(dataDirOf(0), engine === 'sqlite' ? 'SQLite format' : 'disk');
    const starting = cluster.supervisor.start(nameOf(0)).catch(String);
    await expect
      .poll(() => logOf(0), { timeout: 30_000 })
      .toMatch(/set aside \S+\.damaged.*--found-empty.*founding_refused/);
    expect(await unread([0])).toEqual([503, 503, 503]);
    await stop(0);
    expect(await starting).toContain('exited before it was ready');
    await cluster.restart({
      envOfRole: { storage: { CIRCLET_ENGINE: engine, CIRCLET_FOUND_EMPTY: 'true' }, coordinator: {} },
    });
    await untilSucceeds('the new cluster takes writes', () => write([1]));
    expect(await unread([0])).toEqual([404, 404, 404]);
  });
});
