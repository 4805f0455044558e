import { chmodSync, mkdirSync, readdirSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { must } from '@circlet/shared/assert.ts';
import { expect, it, onTestFinished } from 'vitest';
import { callCli } from '../../cli/testing/in-process.ts';
import { backupsOf } from '../src/supervisor.ts';
import { checkValues, putValues } from '../testing/client.ts';
import { startLocalCluster } from '../testing/local-cluster.ts';
import { untilSucceeds } from '../testing/until.ts';

const isOpen = (path: string): boolean => (statSync(path).mode & 0o077) !== 0;
const openIn = (directory: string, recursive = false): string[] =>
  readdirSync(directory, { recursive, encoding: 'utf8' }).filter((name) => isOpen(join(directory, name)));

it.each(['sqlite', 'rocksdb'])(
  "a node on %s keeps its store and backups private, closes an open store, and leaves the operator's files alone",
  async (engine) => {
    const earlier = process.umask(0o022);
    onTestFinished(() => void process.umask(earlier));
    const envOfRole = { storage: { CIRCLET_ENGINE: engine }, coordinator: {} };
    const cluster = await startLocalCluster({
      storage: 1,
      replicas: 1,
      nats: 1,
      coordinators: 1,
      vnodes: 16,
      envOfRole,
    });
    onTestFinished(() => cluster.down());
    const url = must(cluster.urls[0], 'a coordinator');
    const { name, dataDir } = must(cluster.layout.storage[0], 'a node');
    await putValues(url, 3);
    const CIRCLET_ADMIN = `http://127.0.0.1:${cluster.layout.coordinators[0]?.adminPort}`;
    expect(await callCli(['backup', name, '--url', url], { env: { CIRCLET_ADMIN } })).toMatchObject({
      code: 0,
    });
    expect(isOpen(dataDir)).toBe(false);
    expect(openIn(dataDir)).toEqual([]);
    expect(openIn(backupsOf(cluster.layout), true)).toEqual([]);

    // A kill leaves the WAL behind.
    await cluster.supervisor.kill(name);
    mkdirSync(join(dataDir, 'store.rocksdb.damaged-2'));
    for (const file of ['store.sqlite.damaged', 'store.sqlite.damaged-wal', 'store.json', 'store.sqlite.bak'])
      writeFileSync(join(dataDir, file), '');
    for (const each of ['.', `store.${engine}`, ...(engine === 'sqlite' ? ['store.sqlite-wal'] : [])])
      chmodSync(join(dataDir, each), 0o775);
    await cluster.supervisor.start(name);
    await untilSucceeds('the node serves', () => checkValues(url, 3));
    expect(isOpen(dataDir)).toBe(true);
    expect(openIn(dataDir).toSorted()).toEqual(['store.json', 'store.sqlite.bak']);
  },
);
