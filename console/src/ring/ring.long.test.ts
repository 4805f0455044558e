import { embeddedClusterForFile } from '@circlet/cluster/testing/fixtures.ts';
import type { ChangePlan } from '@circlet/shared/api/changes.ts';
import { connect } from '@circlet/client/index.ts';
import { planPlacement } from '@circlet/shared/placement/planner.ts';
import type { Page } from 'playwright-core';
import { describe, expect, it, vi } from 'vitest';
import { browserForFile, expectToFit, NO_CHROMIUM, PATIENCE } from '../../testing/browser.ts';

const cluster = await embeddedClusterForFile({ members: 5, spares: 1 });
const { raw } = connect({ url: cluster.url });
const RING = `${cluster.url}/console/ring`;
const open = browserForFile();

async function rowsOf(page: Page, table: string): Promise<string[][]> {
  const rows = page.getByRole('table', { name: table }).locator('tbody tr');
  await rows.first().waitFor();
  return await rows.evaluateAll((all) => all.map((row) => [...row.children].map((cell) => cell.textContent)));
}

const postToAdmin = (path: string, change: object): Promise<Response> =>
  fetch(cluster.adminUrl + path, {
    method: 'POST',
    headers: { 'Content-Type': 'application/json' },
    body: JSON.stringify(change),
  });

/** It polls, because the members take a moment to hear of the spare node. */
const planOnCluster = (change: object): Promise<ChangePlan> =>
  vi.waitFor(async () => {
    const plan = (await (await postToAdmin('/v1/changes', change)).json()) as ChangePlan;
    expect(plan).toMatchObject({ status: 'planned' });
    return plan;
  }, PATIENCE);

describe.skipIf(NO_CHROMIUM)("the console's ring", () => {
  it("the ring shows each node's share, and the keyboard picks out a node or a vnode", async () => {
    const page = await open(RING);
    const shares = (await raw.nodes()).map(({ name, vnodes }) => [
      name,
      `${((100 * vnodes) / 768).toFixed(1)}%`,
      `${vnodes}`,
    ]);
    expect((await rowsOf(page, 'Shares of the nodes')).map((row) => row.slice(0, 3))).toEqual(shares);

    await page.getByRole('button', { name: 'storage-2' }).press('Enter');
    await expect.poll(() => page.locator('.band.faded').count(), PATIENCE).toBe(4);
    expect(page.url()).toBe(`${RING}?node=storage-2`);

    const { vnodes } = (await (await fetch(`${cluster.url}/v1/cluster/ring`)).json()) as {
      vnodes: { owners: string[] }[];
    };
    const picture = page.getByRole('slider', { name: 'Vnode' });
    await picture.press('ArrowLeft');
    await expect
      .poll(() => picture.getAttribute('aria-valuetext'), PATIENCE)
      .toBe(`vnode 255: ${vnodes[255]?.owners.join(', ')}`);
    await picture.press('Home');
    await expect.poll(() => picture.getAttribute('aria-valuenow'), PATIENCE).toBe('0');
    await picture.press('End');
    await expect.poll(() => picture.getAttribute('aria-valuenow'), PATIENCE).toBe('255');
  });

  it('a typed key shows its vnode, owners and fallbacks, and so does its deep link', async () => {
    const key = '../a b/%2F+é';
    const page = await open(RING);
    await page.getByLabel('Bucket').fill('users');
    await page.getByLabel('Key', { exact: true }).pressSequentially(key);
    const { vnode, position, preferenceList } = await raw.locate('users', key);
    await page.getByText(position).waitFor();
    await page.reload();
    const roles = ['owner', 'owner', 'owner', 'fallback', 'fallback'];
    expect(await rowsOf(page, 'Preference list')).toEqual(
      preferenceList.map(({ node }, at) => [node, roles[at], 'alive']),
    );
    expect(await page.getByRole('slider').getAttribute('aria-valuenow')).toBe(`${vnode}`);
    await expectToFit(page, 'ring');

    await page.getByLabel('Atomic').check();
    await page.getByText((await raw.locate('users', key, { atomic: true })).position).waitFor();
    expect(await rowsOf(page, 'Preference list')).toHaveLength(3);
  });

  it.each([
    ['join', 'join storage-5', { names: ['storage-5'] }],
    ['leave', 'leave storage-4', { names: ['storage-4'] }],
    ['weight', 'weight storage-4=2', { names: ['storage-4'], weight: 2 }],
  ])(
    "the preview of a %s has the transfers of the cluster's own plan, and only reads",
    async (verb, words, fields) => {
      const page = await open(RING);
      const methods = new Set<string>();
      page.on('request', (request) => methods.add(request.method()));
      await page.getByRole('combobox', { name: 'Change' }).selectOption(verb);
      await page.getByRole('button', { name: 'Preview' }).click();
      const { transfers } = await planOnCluster({ verb, ...fields });
      expect((await rowsOf(page, 'Transfers')).map((row) => row.slice(0, 3))).toEqual(
        transfers.map(({ from, to, vnodes }) => [from, to, `${vnodes}`]),
      );
      expect(await page.locator('pre').textContent()).toBe(
        `circlet cluster plan ${words}\ncirclet cluster commit DIGEST ${words}`,
      );
      expect([...methods]).toEqual(['GET']);
      await expectToFit(page, `ring-${verb}`);
    },
  );

  it.each([
    ['verb=leave&names=storage-0+storage-1+storage-2', '2 members would be left for 3 copies'],
    ['verb=join&names=a&zone=z&weight=heavy', 'a weight is a whole number'],
    ['verb=join&names=a;reboot&zone=z&weight=1', "a node's name has"],
    ['verb=join&names=a&zone=$(id)&weight=1', "a zone's name has"],
  ])('the link %s is refused with a reason, and gives no command to paste', async (query, reason) => {
    const page = await open(`${RING}?${query}`);
    expect(await page.getByRole('alert').textContent()).toContain(reason);
    expect(await page.locator('pre').count()).toBe(0);
  });

  it("a preview that has failed in an outage appears after it, and Clear leaves the keyboard's focus in the form", async () => {
    const page = await open(RING);
    const preview = page.getByRole('region', { name: 'Preview a change' });
    await preview.waitFor();
    await page.context().setOffline(true);
    await preview.getByRole('button', { name: 'Preview' }).click();
    await preview.getByText('Could not load the plan.').waitFor();
    await page.context().setOffline(false);
    await preview.getByRole('table', { name: 'Transfers' }).waitFor();
    expect(await preview.getByRole('alert').count()).toBe(0);
    await preview.getByRole('button', { name: 'Clear' }).press('Enter');
    await preview.getByRole('table').waitFor({ state: 'detached' });
    expect(await preview.locator(':focus').count()).toBe(1);
  });

  it('a ring of 64 nodes and 1,024 vnodes fits the page, and can preview a join', async () => {
    const [model] = await raw.nodes();
    const members = Array.from({ length: 64 }, (_, at) => ({
      name: `storage-${at}`,
      zone: `zone-${at % 4}`,
      weight: 1,
    }));
    const placement = planPlacement(undefined, members, { vnodes: 1024, replicas: 3 });
    const page = await open(`${cluster.url}/console/keys`);
    const vnodes = placement.map((owners, id) => ({ id, owners, pending: [] }));
    const nodes = members.map((member) => ({ ...model, ...member, vnodes: 48 }));
    await page.route(
      '**/v1/cluster/ring',
      async (route) => await route.fulfill({ json: { epoch: (await raw.cluster()).epoch, vnodes } }),
    );
    await page.route('**/v1/cluster/nodes', (route) => route.fulfill({ json: { nodes } }));
    await page.goto(`${RING}?verb=join&names=storage-64&zone=zone-0&weight=1&node=storage-64`);
    await page.getByText(/^4[78] of 3,072 replicas/).waitFor();
    expect(await rowsOf(page, 'Shares of the nodes')).toHaveLength(65);
    expect(await page.locator('.band').count()).toBe(65);
    await expectToFit(page, 'ring-64');
  });

  it('a move shows while it waits for a stopped member, and the new owner shows once it is done', async () => {
    const change = { verb: 'join', names: ['storage-5'] };
    const page = await open(RING);
    await cluster.stopReplica('storage-1');
    const { digest } = await planOnCluster(change);
    await expect
      .poll(async () => (await postToAdmin(`/v1/changes/${digest}`, change)).status, PATIENCE)
      .toBe(200);
    const notice = page.getByRole('region', { name: 'Move in progress' });
    await expect
      .poll(() => notice.textContent(), PATIENCE)
      .toMatch(/waits for storage-1\..*storage-5.*128 vnodes/);
    await page.locator('.arrival').waitFor();
    await page.getByText('Only one change runs at a time.').waitFor();
    await expectToFit(page, 'ring-moving');

    await cluster.startReplica('storage-1');
    await notice.waitFor({ state: 'detached' });
    await expect
      .poll(async () => (await rowsOf(page, 'Shares of the nodes'))[5]?.slice(0, 3), PATIENCE)
      .toEqual(['storage-5', '16.7%', '128']);
  });

  // @rule 38
  it('a change of N shows while it runs, and the ring has the new number of owners afterwards', async () => {
    const change = { verb: 'replicas', replicas: 5 };
    const page = await open(RING);
    await page.getByText('3 owners each').waitFor();
    const { digest } = await planOnCluster(change);
    await expect
      .poll(async () => (await postToAdmin(`/v1/changes/${digest}`, change)).status, PATIENCE)
      .toBe(200);
    await cluster.stopReplica('storage-1');
    const notice = page.getByRole('region', { name: 'N is changing from 3 to 5' });
    await notice.getByText('It waits for storage-1.').waitFor();
    await expectToFit(page, 'ring-replicas');

    await cluster.startReplica('storage-1');
    await notice.waitFor({ state: 'detached' });
    await page.getByText('5 owners each').waitFor();
  });
});
