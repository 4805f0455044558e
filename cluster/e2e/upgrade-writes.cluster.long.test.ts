import { mkdtempSync, readFileSync, rmSync, symlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { LockBody } from '@circlet/shared/api/locks.ts';
import { RELEASE } from '@circlet/shared/testing/releases.ts';
import { expect, it, onTestFinished } from 'vitest';
import { clientAt } from '../testing/client.ts';
import { hasHistory, previousReleaseIn } from '../testing/earlier-release.ts';
import { startLocalCluster } from '../testing/local-cluster.ts';
import { untilSucceeds } from '../testing/until.ts';

const EARLIER = RELEASE.format8;
const PODS = ['coordinator-0', 'storage-0', 'storage-1', 'storage-2'];

async function send(method: string, url: string, body: string | null = null, headers = {}) {
  const response = await fetch(url, { method, body, headers });
  const isReplayed = response.headers.has('circlet-replayed');
  return { status: response.status, text: await response.text(), isReplayed };
}

/** Forty Idempotency-Keys are enough to truncate a context. */
async function checkReplaces(today: string, earlier: string): Promise<void> {
  const replace = (body: string, headers: object) => send('PUT', `${today}?replace=1`, body, headers);
  for (const body of ['a', 'b']) expect((await send('PUT', earlier, body)).status).toBe(204);
  expect((await send('GET', earlier)).status).toBe(300);
  for (let n = 1; n <= 40; n++) {
    const identities = [
      { 'idempotency-key': `${n}` },
      { 'idempotency-key': 'w', 'circlet-sequence': `${n}` },
    ];
    for (const isReplayed of [false, true])
      for (const [at, identity] of identities.entries())
        expect(await replace(`${n}.${at}`, identity)).toMatchObject({ status: 204, isReplayed });
    expect(await send('GET', earlier)).toMatchObject({ status: 200, text: `${n}.1` });
  }
  await send('DELETE', earlier);
  expect((await replace('1.0', { 'idempotency-key': '1' })).isReplayed).toBe(true);
  expect((await send('GET', earlier)).status).toBe(404);
}

async function checkShortReceipt(today: string, earlier: string): Promise<void> {
  const once = { 'idempotency-key': 'once', 'circlet-idempotency-ttl': '60' };
  await send('PUT', today, 'first', once);
  await send('PUT', earlier, 'later');
  for (const url of [today, earlier]) expect((await send('PUT', url, 'first', once)).status).toBe(204);
  expect((await send('GET', earlier)).text).toBe('later');
}

async function checkLock(url: string): Promise<void> {
  const work = async () => {
    const { lease } = JSON.parse((await send('POST', `${url}?wait=30`)).text) as LockBody;
    expect((await send('POST', url)).status).toBe(409);
    expect((await send('DELETE', `${url}?lease=${lease}`)).status).toBe(204);
  };
  await Promise.all([work(), work()]);
}

it(`replaces, siblings, short receipts and locks work at each step of an upgrade from ${EARLIER}`, async ({
  skip,
}) => {
  skip(!hasHistory(EARLIER));
  const folder = mkdtempSync(join(tmpdir(), 'circlet-upgrade-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const root = join(folder, 'release');
  symlinkSync(previousReleaseIn(folder, EARLIER), root);
  const cluster = await startLocalCluster({ root, coordinators: 2 });
  onTestFinished(() => cluster.down());
  rmSync(root);
  symlinkSync(join(import.meta.dirname, '../..'), root);
  const [today, earlier] = cluster.urls;

  for (const pod of PODS) {
    await cluster.supervisor.stop(pod);
    await cluster.supervisor.start(pod);
    for (const url of cluster.urls)
      await untilSucceeds(`all three take a write after ${pod}`, () =>
        clientAt(url).put('ready', pod, 'v', { pw: 3, w: 3 }),
      );
    await checkReplaces(`${today}/v1/kv/b/${pod}`, `${earlier}/v1/kv/b/${pod}`);
    await checkShortReceipt(`${today}/v1/atomic/b/${pod}`, `${earlier}/v1/atomic/b/${pod}`);
    await checkLock(`${today}/v1/locks/locks/${pod}`);
  }
  expect((await send('PUT', `${earlier}/v1/kv/b/k?replace=1`, 'v')).status).toBe(400);
  for (const pod of [...PODS, 'coordinator-1'])
    expect(readFileSync(join(cluster.layout.shape.dataDir, `logs/${pod}.log`), 'utf8')).not.toMatch(
      /bad_frame|alarm/,
    );
});
