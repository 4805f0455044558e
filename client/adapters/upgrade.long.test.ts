import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { hasHistory } from '@circlet/cluster/testing/earlier-release.ts';
import { clusterForFile } from '@circlet/cluster/testing/fixtures.ts';
import { RELEASE } from '@circlet/shared/testing/releases.ts';
import session from 'express-session';
import { Keyv } from 'keyv';
import { createStorage } from 'unstorage';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';

const ROOT = join(import.meta.dirname, '../..');
const { url } = await clusterForFile();

async function storesOf(root: string) {
  const load = (name: string) => import(join(root, `adapters/${name}.ts`));
  const hits = new (await load('express-rate-limit')).CircletStore({ url });
  hits.init({ windowMs: 600_000, limit: 5 });
  return {
    hits,
    sessions: new (await load('express-session')).CircletStore({ url }),
    keyv: new Keyv(new (await load('keyv')).KeyvCirclet({ url })),
    storage: createStorage({ driver: (await load('unstorage')).circletDriver({ url }) }),
  };
}
type Stores = Awaited<ReturnType<typeof storesOf>>;

describe.runIf(hasHistory(RELEASE.format8))('beside the adapters of an earlier release', () => {
  let released: string;
  let old: Stores;
  let current: Stores;
  beforeAll(async () => {
    // Inside the checkout, the released adapters find their libraries.
    mkdirSync(join(ROOT, '.tools'), { recursive: true });
    released = mkdtempSync(join(ROOT, '.tools/adapters-'));
    execFileSync('tar', ['-x', '-C', released], {
      input: execFileSync('git', ['archive', RELEASE.format8, 'adapters'], { cwd: ROOT }),
    });
    old = await storesOf(released);
    current = await storesOf(join(ROOT, 'client'));
  });
  afterAll(() => rmSync(released, { recursive: true }));

  it.each([
    [`the adapters read what those of ${RELEASE.format8} stored`, 'old'],
    [`the adapters of ${RELEASE.format8} read what these store`, 'current'],
  ])('%s', async (title, writtenBy) => {
    const [writer, reader] = writtenBy === 'old' ? [old, current] : [current, old];
    // With Keyv's namespace, this is the longest key that the cluster takes.
    const key = title.padEnd(1019, 'k');
    const bytes = Buffer.alloc(380_000, 255);
    const cookie = Object.assign(new session.Cookie(), { maxAge: 600_000 });
    await writer.keyv.set(key, { city: 'Zürich' }, 600_000);
    await writer.storage.setItemRaw(key, bytes);
    await promisify(writer.sessions.set).call(writer.sessions, key, { user: 'ada', cookie });
    expect(await reader.keyv.get(key)).toEqual({ city: 'Zürich' });
    expect(bytes.equals((await reader.storage.getItemRaw(key))!)).toBe(true);
    expect(await promisify(reader.sessions.get).call(reader.sessions, key)).toMatchObject({ user: 'ada' });
  });

  it(`a window that the limiter of ${RELEASE.format8} began goes on, and can be reset`, async () => {
    const { resetTime } = await old.hits.increment('ada');
    expect(await current.hits.increment('ada')).toEqual({ totalHits: 2, resetTime });
    await current.hits.resetKey('ada');
    expect(await current.hits.get('ada')).toBeUndefined();
  });
});
