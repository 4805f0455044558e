import type { ChangePlan, ChangeStatus } from '@circlet/shared/api/changes.ts';
import type { ClusterSummary, NodeList } from '@circlet/shared/api/cluster.ts';
import type { EventList } from '@circlet/shared/api/diagnostics.ts';
import { embeddedClusterForFile } from '@circlet/cluster/testing/fixtures.ts';
import type { Page } from 'playwright-core';
import { describe, expect, it } from 'vitest';
import { browserForFile, expectToFit, NO_CHROMIUM, PATIENCE } from '../../testing/browser.ts';
import { devClusterForTest } from '../../testing/dev-cluster.ts';

type Node = NodeList['nodes'][number];

const cluster = await embeddedClusterForFile({ members: 4, spares: 1, version: '0.9.0' });
const { url } = cluster;
const open = browserForFile();

const region = (page: Page, name: string) => page.getByRole('region', { name });
const verdict = (page: Page) => region(page, 'State of the cluster').getByRole('heading').innerText();
const cellsOf = (page: Page, node: string) =>
  region(page, 'Nodes').getByRole('row').filter({ hasText: node }).getByRole('cell').allInnerTexts();

/** Changes the real response of a route, for states that a small cluster in memory cannot reach. */
async function alter<T>(page: Page, path: string, change: (real: T) => T): Promise<void> {
  const json = change((await (await fetch(`${url}${path}`)).json()) as T);
  await page.route(`${url}${path}`, (route) => route.fulfill({ json }));
}

describe.skipIf(NO_CHROMIUM)('the overview', () => {
  it("the overview shows a healthy cluster's nodes, and charts its requests", async () => {
    const page = await open(`${url}/console`);
    await expect.poll(() => verdict(page), PATIENCE).toBe('Serving');
    const afterTraffic = async () => {
      await fetch(`${url}/v1/kv/b/one?w=all`, { method: 'PUT', body: 'v' });
      await fetch(`${url}/v1/kv/b/missing`);
      return await page.getByRole('figure').locator('dd').allInnerTexts();
    };
    const [rate, time] = [expect.stringMatching(/[1-9]/), expect.stringMatching(/\d m?s$/)];
    await expect.poll(afterTraffic, PATIENCE).toEqual([rate, rate, '0', '0', time, time, time, time]);
    await expect
      .poll(() => region(page, 'State of the cluster').innerText(), PATIENCE)
      .toMatch(/Keys \(estimate\)\s+1\s/);
    await expectToFit(page, 'overview');
    await fetch(`${url}/v1/kv/b/one?w=all`, { method: 'DELETE' });
    await expect
      .poll(() => region(page, 'State of the cluster').innerText(), PATIENCE)
      .toMatch(/Keys \(estimate\)\s+0\s/);
    await expect
      .poll(() => page.locator('.nodes td:nth-child(5)').allInnerTexts(), PATIENCE)
      .toEqual(['0', '0', '0', '0']);
  });

  it('the overview names the busiest key, as text, once the load is heavy', async () => {
    const page = await open(`${url}/console`);
    const card = region(page, 'Busiest callers, buckets and keys');
    await page.getByRole('figure').first().waitFor();
    expect(await card.innerText()).toContain('None is named below 1,500 units a minute');
    const key = `<img src=x onerror=alert(1)>\u001b${'x'.repeat(900)}`;
    const operations = Array.from({ length: 250 }, () => ({ op: 'get', bucket: 'busy', key, atomic: true }));
    const init = { method: 'POST', headers: { 'content-type': 'application/json' } };
    for (let i = 0; i < 8; i++)
      await fetch(`${url}/v1/batch`, { ...init, body: JSON.stringify({ operations }) });
    await expect
      .poll(() => card.getByRole('row').last().getByRole('cell').allInnerTexts(), PATIENCE)
      .toEqual([
        'atomic key',
        `${key.replace('\u001b', 'U+001B')} in busy`,
        '2,000',
        expect.any(String),
        '0',
      ]);
    await expectToFit(page, 'overview-busiest');
  });

  it('the overview shows a lasting alarm and an expired certificate', async () => {
    const page = await open(`${url}/console`);
    const alarms = [{ name: 'drain_refused', text: 'storage-2 cannot leave.', processes: ['storage-2'] }];
    const expiring = [{ kind: 'certificate' as const, name: 'HTTPS', expiresAt: '2020-01-01T00:00:00.000Z' }];
    await alter<ClusterSummary>(page, '/v1/cluster', (real) => ({ ...real, alarms, expiring }));
    await expect.poll(() => verdict(page), PATIENCE).toBe('Serving, with 1 alarm');
    expect(await page.locator('main').innerText()).toMatch(
      /storage-2 cannot leave.\s+To keep the node.*The certificate of HTTPS has expired/s,
    );
    await expectToFit(page, 'overview-alarms');
  });

  it("all of the cluster's figures share one row at 1280 px", async () => {
    const page = await open(`${url}/console`);
    await page.setViewportSize({ width: 1280, height: 800 });
    const backups = { lastCompleteAt: '2020-01-01T00:00:00.000Z', lastDegradedAt: null, overdue: false };
    await alter<ClusterSummary>(page, '/v1/cluster', (real) => ({ ...real, backups }));
    await page.getByText('Last complete backup').waitFor();
    const tops = await page
      .locator('.verdict dd')
      .evaluateAll((all) => all.map((each) => each.getBoundingClientRect().top));
    expect(tops).toHaveLength(9);
    expect(new Set(tops).size).toBe(1);
    await expectToFit(page, 'overview-figures');
  });

  it('the overview names a stopped node, and counts the hints for it', async () => {
    const page = await open(`${url}/console`);
    await cluster.stopReplica('storage-2');
    const keys = Array.from({ length: 20 }, (_, i) => `${url}/v1/kv/b/key-${i}`);
    await Promise.all(keys.map((key) => fetch(key, { method: 'PUT', body: 'v' })));
    await expect.poll(() => verdict(page), PATIENCE).toBe('Serving, with 1 of 4 nodes unavailable');
    await page.getByText(/storage-2 \(down since .*\d\d:\d\d:\d\d\) does not answer\./).waitFor();
    await expect
      .poll(async () => Number((await cellsOf(page, 'storage-2')).at(-2)), PATIENCE)
      .toBeGreaterThan(0);
    expect(await page.getByRole('rowheader').first().innerText()).toBe('storage-2');
  });

  it('the overview and the ring show what lacks a quorum, and the events stay after the recovery', async () => {
    const stopped = ['storage-0', 'storage-1'];
    const page = await open(`${url}/console`);
    for (const name of stopped) await cluster.stopReplica(name);
    await expect.poll(() => verdict(page), PATIENCE).toMatch(/^\d\d% of keys lack a quorum$/);
    await page.getByText('Caused by storage-0 (down), storage-1 (down).').waitFor();
    expect(await region(page, 'State of the cluster').innerText()).toMatch(
      /Reads of stored keys fail\s+0%\s+Reads of absent or atomic keys fail\s+\d\d%/,
    );
    await region(page, 'Events').getByText('storage-1 stopped answering.').waitFor();
    await expectToFit(page, 'overview-outage');
    await page.getByRole('link', { name: /of 256/ }).click();
    await page.locator('.ring-picture .unavailable').waitFor();
    await expectToFit(page, 'ring-outage');
    await page.goBack();
    await Promise.all(stopped.map((name) => cluster.startReplica(name)));
    await page.getByRole('link', { name: 'storage-1' }).click();
    await expect
      .poll(() => page.locator('.events td:last-child').allInnerTexts(), PATIENCE)
      .toEqual(['storage-1 is up again.', 'storage-1 stopped answering.']);
    await expectToFit(page, 'node');
  });

  it('the overview says why a cluster does not serve writes, and shows a failure from before it opened', async () => {
    for (const name of cluster.replicas.slice(0, 3)) await cluster.stopReplica(name);
    expect((await fetch(`${url}/v1/kv/b/refused`, { method: 'PUT', body: 'v' })).status).toBe(503);
    const page = await open(`${url}/console`);
    await region(page, 'Traffic').getByText('1 request failed with a 5xx.').waitFor();
    await page.getByRole('row', { name: /quorum_unavailable \(503\) b 1 / }).waitFor();
    await expect.poll(() => verdict(page), PATIENCE).toBe('Not serving writes');
    await page.getByText('Of 4 storage nodes, 3 do not answer.').waitFor();
  });

  it('the overview does not claim that the cluster serves while the coordinator does not answer', async () => {
    const page = await open(`${url}/console`);
    await expect.poll(() => verdict(page), PATIENCE).toBe('Serving');
    await page.context().setOffline(true);
    await expect.poll(() => verdict(page), PATIENCE).toBe('State unknown');
    await page.getByText(/The coordinator does not answer.*The figures below are from/).waitFor();
    await page.context().setOffline(false);
    await expect.poll(() => verdict(page), PATIENCE).toBe('Serving');
  });

  it('after a restart, the overview still speaks of one coordinator', async () => {
    const dev = await devClusterForTest();
    const page = await open(`${dev.url}/console`);
    const traffic = region(page, 'Traffic');
    await fetch(`${dev.url}/v1/kv/b/missing`);
    await traffic.getByText('1 request', { exact: true }).waitFor();
    await dev.kill();
    await traffic.getByRole('alert').waitFor();
    await devClusterForTest(new URL(dev.url).port);
    await fetch(`${dev.url}/v1/kv/b/missing`);
    await traffic.getByText('2 requests', { exact: true }).waitFor();
    expect(await traffic.innerText()).toContain('through this coordinator');
    await expectToFit(page, 'overview-restart');
  });

  it('the overview gives the age of the last complete backup, and warns if the next is overdue', async () => {
    const page = await open(`${url}/console`);
    const lastCompleteAt = new Date(Date.now() - 3 * 86_400_000).toISOString();
    await alter<ClusterSummary>(page, '/v1/cluster', (real) => ({
      ...real,
      backups: { lastCompleteAt, lastDegradedAt: null, overdue: true },
    }));
    await page.getByText('A complete backup is overdue.').waitFor();
    expect(await region(page, 'State of the cluster').innerText()).toMatch(
      /Last complete backup\s+3\s?d.* ago/,
    );
    await expectToFit(page, 'overview-backup');
  });

  it('the overview warns of a torn backup, and of a cluster that has never made a complete one', async () => {
    const page = await open(`${url}/console`);
    const lastTornAt = new Date().toISOString();
    await alter<ClusterSummary>(page, '/v1/cluster', (real) => ({
      ...real,
      backups: { lastCompleteAt: null, lastDegradedAt: null, lastTornAt, overdue: true },
    }));
    await page.getByText('The newest backup is torn.').waitFor();
    await page.getByText('The cluster has no complete backup.').waitFor();
    await expectToFit(page, 'overview-torn-backup');
  });

  it('the overview lists and filters 64 nodes, with a lost majority, a full disk, deleted files and a refill', async () => {
    const page = await open(`${url}/console`);
    const troubles: Readonly<Record<number, Partial<Node>>> = {
      7: { diskFull: true },
      8: { diskFull: true },
      40: {
        state: 'refilling',
        jobs: [{ name: 'tree_build', percent: 25.5, leftMs: 200_000 }],
        majorityLost: { at: '2026-03-01T12:30:00Z', vnodes: 9, nodes: ['storage-40', 'storage-41'] },
      },
    };
    await alter<ClusterSummary>(page, '/v1/cluster', (real) => ({
      ...real,
      nodes: { ...real.nodes, up: 64, down: 0 },
    }));
    await alter<NodeList>(page, '/v1/cluster/nodes', ({ nodes: [real] }) => ({
      nodes: Array.from({ length: 64 }, (_, i) => ({
        ...(real as Node),
        name: `storage-${i}`,
        zone: `zone-${i % 4}`,
        liveKeys: 1_234_567,
        bytes: 5e9,
        ...troubles[i],
      })),
    }));
    await alter<EventList>(page, '/v1/cluster/events', () => ({
      events: [{ at: '2026-03-01T12:00:00Z', kind: 'store_missing', process: 'storage-8', text: 'Gone.' }],
    }));
    await alter<ChangeStatus>(page, '/v1/cluster/change', (real) => ({
      ...real,
      phase: 'refilling',
      transfers: [{ from: null, to: 'storage-40', vnodes: 12, bytes: null }],
      nodes: [{ name: 'storage-40', status: 'alive', left: 9, of: 12, bytes: 2048 }],
    }));
    await expect.poll(() => page.getByRole('rowheader').count(), PATIENCE).toBe(64);
    await page.getByText(/lost data on 2026-03-01 at 12:30 UTC/).waitFor();
    await page.getByText(/tree build 25%, about 3.* left/).waitFor();
    await page.getByText('storage-7 has a full disk.').waitFor();
    await page.getByText('storage-8 runs on files that were deleted or replaced.').waitFor();
    await region(page, 'Refill in progress')
      .getByText('25%, 2 KiB · 12 vnodes from the other owners')
      .waitFor();
    await page.getByRole('searchbox').fill('zone-3');
    await expect.poll(() => page.getByRole('rowheader').count(), PATIENCE).toBe(16);
    expect(page.url()).toBe(`${url}/console?nodes=zone-3`);
    await expectToFit(page, 'overview-64-nodes');
  });

  it('the overview shows a move and what it waits for, until it ends', async () => {
    const page = await open(`${url}/console`);
    await cluster.stopReplica('storage-3');
    const body = JSON.stringify({ verb: 'join', names: ['storage-4'] });
    const post = (path: string) =>
      fetch(`${cluster.adminUrl}${path}`, {
        method: 'POST',
        headers: { 'content-type': 'application/json' },
        body,
      });
    const join = async () => {
      const { digest } = (await (await post('/v1/changes')).json()) as ChangePlan;
      return (await post(`/v1/changes/${digest}`)).ok;
    };
    await expect.poll(join, PATIENCE).toBe(true);
    const move = region(page, 'Move in progress');
    await move.getByText('It waits for storage-3.').waitFor();
    await move.getByRole('progressbar', { name: 'storage-4' }).waitFor();
    await expectToFit(page, 'overview-move');
    await cluster.startReplica('storage-3');
    await move.waitFor({ state: 'detached' });
    await expect.poll(() => region(page, 'State of the cluster').innerText(), PATIENCE).toContain('5 of 5');
    await page.getByText('Data began to move: storage-4 is joining.').waitFor();
    await page.getByText('The move ended. Nodes: 5, N=3.').waitFor();
  });
});
