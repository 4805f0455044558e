import { randomUUID } from 'node:crypto';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { delimiter, join } from 'node:path';
import { hasHistory, previousReleaseIn } from '@circlet/cluster/testing/earlier-release.ts';
import { afterForwarding, FaultProxy } from '@circlet/cluster/testing/fault-proxy.ts';
import { startHalfUpgraded } from '@circlet/cluster/testing/half-upgraded.ts';
import { RELEASE } from '@circlet/shared/testing/releases.ts';
import { connect } from 'circlet/client';
import { afterAll, describe, expect, it } from 'vitest';
import { range } from '../client/testing/helpers.ts';
import { programDriver, start } from './testing/driver.ts';
import { installDrivers } from './testing/drivers.ts';
import { installDjango } from './testing/install-django.ts';
import { PYTHON_SOURCES } from './testing/install.ts';

interface Visit {
  readonly op: 'migrate' | 'read' | 'save' | 'saveLoaded' | 'cycle' | 'logOut';
  readonly engine: string;
  readonly url: string;
  readonly cookie?: unknown;
  readonly user?: string;
}

const HAS_RELEASE = hasHistory(RELEASE.v040);

describe.runIf(HAS_RELEASE)('beside 0.4.0', async () => {
  // The body of a skipped suite runs too.
  if (!HAS_RELEASE) return;
  const folder = mkdtempSync(join(tmpdir(), 'circlet-upgrade-'));
  afterAll(() => rmSync(folder, { recursive: true }));
  const previous = previousReleaseIn(folder, RELEASE.v040);
  const [drivers, django] = await Promise.all([installDrivers(), installDjango(folder)]);
  const cluster = await startHalfUpgraded(previous);
  afterAll(() => cluster.down());

  /** One address, which sends its requests to these coordinators in turn. */
  async function balancer(...urls: string[]): Promise<FaultProxy> {
    const proxy = await FaultProxy.start(cluster.today);
    proxy.fault = () => (forward) => {
      proxy.target = urls.shift()!;
      urls.push(proxy.target);
      return forward();
    };
    return proxy;
  }

  describe.each(Object.entries(drivers))('%s gets many atomic keys', (_name, driver) => {
    it.each([
      { from: "today's coordinator", urls: [cluster.today], singleGets: 0 },
      { from: 'a coordinator of 0.4.0', urls: [cluster.earlier], singleGets: 300 },
      { from: 'both behind one address', urls: [cluster.today, cluster.earlier], singleGets: 44 },
    ])('from $from', async ({ urls, singleGets }) => {
      const [bucket, direct] = [randomUUID(), connect({ url: cluster.today })];
      const keys = range(300).map((i) => `${1000 + i}`);
      const values = { 1000: 1, 1299: 2 };
      await direct.atomic(bucket).setMany(Object.entries(values));
      await direct.bucket(bucket).setMany(['1000', '1001', '1298'].map((key) => [key, 'ordinary'] as const));
      await using proxy = await balancer(...urls);
      const command = { client: bucket, urls: [proxy.url], token: 'secret', bucket, key: 'k', atomic: true };
      expect(await start(driver, { ...command, op: 'getMany', keys }).done).toEqual(values);
      expect(proxy.sent('GET')).toHaveLength(singleGets);
    });
  });

  function workerOn(client: string): (visit: Visit) => Promise<unknown> {
    const path = `PYTHONPATH=${django.PYTHONPATH}${delimiter}${client}`;
    const program = [
      django.python,
      '-B',
      join(PYTHON_SOURCES, 'testing/django_worker.py'),
      join(folder, 'db'),
    ];
    const driver = programDriver<Visit>('env', path, ...program);
    return (visit) =>
      new Promise((resolve, reject) => {
        driver(visit, ({ result, error }) => (error ? reject(new Error(error.message)) : resolve(result)));
      });
  }
  const workers = { old: workerOn(join(previous, 'clients/python')), new: workerOn(PYTHON_SOURCES) };
  await workers.new({ op: 'migrate', engine: 'circlet.django', url: cluster.today });

  const ENGINES = [
    'circlet.django',
    ...['cache', 'cached_db'].map((name) => `django.contrib.sessions.backends.${name}`),
  ];
  const COORDINATORS = {
    today: [cluster.today],
    '0.4.0': [cluster.earlier],
    both: [cluster.today, cluster.earlier],
  };

  it.each(
    ENGINES.flatMap((engine) =>
      Object.entries(COORDINATORS).map(([name, urls]) => [engine, name, urls] as const),
    ),
  )('old and new workers share the sessions of %s, on coordinators of %s', async (engine, name, urls) => {
    await using ofOld = await balancer(...urls);
    await using ofNew = await balancer(...urls);
    const old = (op: Visit['op'], given?: Partial<Visit>) =>
      workers.old({ op, engine, url: ofOld.url, ...given });
    const current = (op: Visit['op'], given?: Partial<Visit>) =>
      workers.new({ op, engine, url: ofNew.url, ...given });
    const cookies: unknown[] = [];
    for (const [one, other] of [
      [old, current],
      [current, old],
    ] as const) {
      const first = await one('save', { user: 'ada' });
      expect(await other('read', { cookie: first })).toBe('ada');
      expect(await other('save', { cookie: first, user: 'countess' })).toBe(first);
      expect(await one('read', { cookie: first })).toBe('countess');

      const cookie = await other('cycle', { cookie: first });
      expect(await one('read', { cookie: first })).toBeNull();
      expect(await one('read', { cookie })).toBe('countess');

      await other('logOut', { cookie });
      expect(await one('saveLoaded', { cookie })).toBe('refused');
      expect(await one('read', { cookie })).toBeNull();
      cookies.push(first, cookie);
    }
    const shownBy = ({ seen }: FaultProxy) => {
      const heads = JSON.stringify(seen.map(({ path, query, headers }) => [path, [...query], headers]));
      return cookies.filter((cookie) => heads.includes(String(cookie)));
    };
    expect(shownBy(ofOld)).toEqual(cookies);
    if (name === 'today') expect(shownBy(ofNew)).toEqual([]);
  });

  it.each(['today', 'earlier'] as const)(
    'a new session whose response was lost is created once, if the retry reaches the coordinator of %s',
    async (retried) => {
      await using proxy = await FaultProxy.start(cluster.today);
      const isPut = ({ body }: { body: Buffer }) => body.includes('"op": "put"');
      proxy.fault = (request) => {
        if (request !== proxy.seen.find(isPut)) return undefined;
        return afterForwarding(async () => {
          proxy.target = cluster[retried];
          return 'drop';
        });
      };
      const visit = { engine: 'circlet.django', url: proxy.url };
      const cookie = await workers.new({ ...visit, op: 'save', user: 'ada' });
      expect(proxy.seen.find(isPut)?.body.toString()).toContain(cookie);
      expect(proxy.seen.at(-1)?.headers['circlet-retry']).toBe('true');
      expect(await workers.old({ ...visit, op: 'read', cookie })).toBe('ada');
    },
  );
});
