import { describe, expect, it } from 'vitest';
import { browserForFile, expectToFit, NO_CHROMIUM, PATIENCE } from '../../testing/browser.ts';
import { devClusterForFile, devClusterForTest } from '../../testing/dev-cluster.ts';

const [url, linked] = await Promise.all([
  devClusterForFile(),
  devClusterForFile('--jaeger-url', 'http://127.0.0.1:16686/jaeger/'),
]);
const open = browserForFile();

const dev = (path: string, method = 'POST', base = url) =>
  fetch(`${base}/dev${path}`, { method, headers: { 'circlet-dev': '1' } });

async function put(key: string): Promise<string> {
  const response = await fetch(`${url}/v1/kv/b/${key}?w=all`, { method: 'PUT', body: 'v' });
  expect(response.status).toBe(204);
  return response.headers.get('circlet-trace-id') ?? '';
}

describe.skipIf(NO_CHROMIUM)('the traces page', () => {
  it('/traces lists requests with their status, and a search by id opens the waterfall and its attributes', async () => {
    const page = await open(`${url}/traces`);
    await page.getByText('There are no traces yet.').waitFor();
    await fetch(`${url}/v1/cluster/nodes`);
    await fetch(`${url}/v1/kv/b/missing`);
    const id = await put('first');
    await page.getByRole('row', { name: new RegExp(`PUT /v1/kv/.* 204 .* m?s .*${id}`) }).waitFor();
    expect(await page.getByRole('row', { name: '/v1/cluster' }).count()).toBe(0);
    await expectToFit(page, 'traces-list');
    await page.getByRole('searchbox').fill('read storage');
    await expect
      .poll(() => page.getByRole('rowheader').allTextContents(), PATIENCE)
      .toEqual(['GET /v1/kv/{bucket}/{key}']);

    const body = JSON.stringify({ operations: [{ op: 'get', bucket: 'carts', key: 'secret-key' }] });
    await fetch(`${url}/v1/batch`, { method: 'POST', headers: { 'content-type': 'application/json' }, body });
    await page.goto(`${url}/console/keys?bucket=carts&key=secret-key`);
    await page.getByText('This key has no value.').waitFor();
    await page.goto(`${url}/console/traces?q=carts`);
    await page.getByLabel('Include the console').check();
    await page.getByRole('rowheader', { name: 'GET /v1/kv/{bucket}/{key}' }).first().waitFor();
    await page.getByLabel('Include the console').uncheck();
    await expect
      .poll(() => page.getByRole('rowheader').allTextContents(), PATIENCE)
      .toEqual(['POST /v1/batch']);

    await page.getByRole('searchbox').fill(id);
    await expect.poll(() => page.locator('summary', { hasText: 'commit' }).count(), PATIENCE).toBe(3);
    expect(page.url()).toBe(`${url}/console/traces?id=${id}`);
    expect(await page.getByRole('img', { name: 'Time axis' }).textContent()).toMatch(/^0 ms[\d.]+ m?s/);
    await page.locator('summary', { hasText: 'write' }).press('Enter');
    await page.getByText('circlet.quorum.w').waitFor();

    await page.getByRole('searchbox').fill('f'.repeat(32));
    await page.getByRole('heading', { name: 'No such trace' }).waitFor();
  }, 120_000);

  it('a sloppy put names its hint, and leads to the handoff and back', async () => {
    expect((await dev('/extra-replica')).status).toBe(204);
    await expect
      .poll(async () => await (await dev('/replicas', 'GET')).json(), PATIENCE)
      .toMatchObject({ isMoving: false });
    const located = (await (await fetch(`${url}/v1/cluster/locate/b/sloppy`)).json()) as {
      preferenceList: { node: string }[];
    };
    const [, owner, , fallback] = located.preferenceList.map(({ node }) => node);
    await dev(`/replicas/${owner}/stopped`);
    const id = await put('sloppy');
    const page = await open(`${url}/traces#${id}`);
    await page.getByText(`hint on ${fallback} for ${owner}`).click();
    await dev(`/replicas/${owner}/running`);
    const handoff = page.getByRole('link', { name: `hint handoff ${owner}` }).first();
    await handoff.waitFor();
    await expectToFit(page, 'traces-waterfall');
    await handoff.click();
    await page.getByRole('heading', { name: `hint handoff ${owner}` }).waitFor();
    await page.getByRole('link', { name: id }).click();
    await page.getByRole('heading', { name: 'PUT /v1/kv/{bucket}/{key}' }).waitFor();
  }, 120_000);

  it('the waterfall of a failed put names the nodes that have not answered yet, or were not asked', async () => {
    const { url: own } = await devClusterForTest();
    const page = await open(`${own}/console/traces`);
    const attempt = () => fetch(`${own}/v1/kv/b/k?timeout=500`, { method: 'PUT', body: 'v' });
    const openTraceOf = ({ headers }: Response) =>
      page.getByRole('searchbox').fill(headers.get('circlet-trace-id') ?? '');
    const lines = (text: string) => () =>
      page.locator('summary, .waterfall-skipped').filter({ hasText: text }).allInnerTexts();
    await expect.poll(async () => (await attempt()).status, PATIENCE).toBe(204);
    for (const name of ['storage-1', 'storage-2']) await dev(`/replicas/${name}/cut-off`, 'POST', own);
    await openTraceOf(await attempt());
    await expect.poll(lines('no answer yet'), PATIENCE).toContainEqual(expect.stringMatching(/storage-[12]/));
    await expectToFit(page, 'traces-open');

    await expect
      .poll(async () => await (await dev('/replicas', 'GET', own)).json(), PATIENCE)
      .toMatchObject({ replicas: [{}, { isUsable: false }, { isUsable: false }] });
    await openTraceOf(await attempt());
    await expect
      .poll(lines('not asked'), PATIENCE)
      .toEqual(expect.arrayContaining([1, 2].map((n) => `storage-${n} not asked: does not answer`)));
    await expectToFit(page, 'traces-skipped');

    await page.getByRole('searchbox').fill('quorum_unavailable');
    await page.setViewportSize({ width: 360, height: 740 });
    const status = await page.getByText('503', { exact: true }).first().boundingBox();
    expect(status && status.x + status.width).toBeLessThan(340);
    await expectToFit(page, 'traces-failed');
  }, 120_000);

  it('the keyboard pauses the list, which is as it was after a visit to one of its traces', async () => {
    for (let i = 0; i < 40; i++) await put(`row-${i}`);
    const page = await open(`${url}/console/traces?q=put`);
    await page.getByLabel('Include the console').check();
    await page.getByRole('table').locator('..').press('Tab');
    await page.getByRole('button', { name: 'Resume' }).waitFor();
    const rows = await page.getByRole('row').allInnerTexts();
    const link = page.getByRole('table').getByRole('link').nth(35);
    await link.focus();
    const top = await page.evaluate(() => scrollY);
    await page.keyboard.press('Enter');
    await page.getByRole('img', { name: 'Time axis' }).waitFor();
    const newer = await put('newer');
    await page.getByRole('link', { name: 'Back to the list' }).click();
    await link.and(page.locator(':focus')).waitFor();
    expect(await page.getByRole('row').allInnerTexts()).toEqual(rows);
    expect(await page.evaluate(() => scrollY)).toBe(top);
    expect(await page.getByLabel('Include the console').isChecked()).toBe(true);
    await page.getByRole('button', { name: 'Resume' }).click();
    await page.getByRole('row', { name: newer }).waitFor();
  }, 120_000);

  it("a failed request for the cluster's status has the trace that its response promises", async () => {
    const { headers } = await fetch(`${url}/v1/cluster/traffic?load=maybe`);
    expect(headers.get('circlet-traced')).toBe('true');
    const page = await open(`${url}/console/traces?id=${headers.get('circlet-trace-id')}`);
    await page.getByRole('heading', { name: 'GET /v1/cluster/traffic' }).waitFor();
  });

  it('with --jaeger-url and no local traces, a trace id links to Jaeger', async () => {
    const id = 'a'.repeat(32);
    const page = await open(`${linked}/console/traces?id=${id}`);
    expect(await page.getByRole('link', { name: id }).getAttribute('href')).toBe(
      `http://127.0.0.1:16686/jaeger/trace/${id}`,
    );
  }, 120_000);

  it('a failed save links to its trace', async () => {
    const own = await devClusterForTest();
    await fetch(`${own.url}/v1/kv/b/k`, { method: 'PUT', body: 'v' });
    const page = await open(`${own.url}/console/keys?bucket=b&key=k`);
    await page.getByRole('button', { name: 'Edit' }).click();
    for (const node of ['storage-1', 'storage-2'])
      expect((await dev(`/replicas/${node}/stopped`, 'POST', own.url)).status).toBe(204);
    await page.getByRole('button', { name: 'Save' }).click();
    await page.getByRole('alert').filter({ hasText: 'Could not save' }).getByRole('link').click();
    await page.getByRole('img', { name: 'Time axis' }).waitFor();
  }, 120_000);

  it('the problem code of a trace fits on a phone', async () => {
    const own = await devClusterForTest();
    for (const node of ['storage-1', 'storage-2'])
      expect((await dev(`/replicas/${node}/stopped`, 'POST', own.url)).status).toBe(204);
    await fetch(`${own.url}/v1/kv/b/k`, { method: 'PUT', body: 'v' });
    const page = await open(`${own.url}/console/traces`);
    await page.setViewportSize({ width: 360, height: 740 });
    const clipped = await page
      .locator('.trace-rows code')
      .first()
      .evaluate(
        (code) =>
          code.getBoundingClientRect().right - (code.closest('.scroll')?.getBoundingClientRect().right ?? 0),
      );
    expect(clipped).toBeLessThanOrEqual(0);
  }, 120_000);
});
