import type { Page } from 'playwright-core';
import { describe, expect, it } from 'vitest';
import { browserForFile, expectToFit, NO_CHROMIUM, PATIENCE } from '../../testing/browser.ts';
import { devClusterForFile } from '../../testing/dev-cluster.ts';

const url = await devClusterForFile();
const open = browserForFile();

const replica = (page: Page, name: string) => page.getByRole('region', { name, exact: true });
const press = (page: Page, name: string) => page.getByRole('button', { name, exact: true }).click();
async function visit(page: Page, name: string): Promise<void> {
  await page.getByRole('link', { name, exact: true }).click();
  await page.getByRole('heading', { name, exact: true }).waitFor();
}
const squares = (page: Page, state: string) => () => page.getByRole('img', { name: state }).count();
const carts = (page: Page) => async () =>
  (await page.locator('.replica-facts .copy').allTextContents()).toSorted();

describe.skipIf(NO_CHROMIUM)('the page "Break it"', () => {
  it('the guide, followed by keyboard, shows hints pile up and drain, and siblings appear and merge', async () => {
    const page = await open(`${url}/console/break-it`);
    const next = async (outcome: RegExp, confirmation?: string) => {
      await page.keyboard.press('Enter');
      if (confirmation !== undefined) await press(page, confirmation);
      await page.getByRole('status').filter({ hasText: outcome }).or(page.getByRole('alert')).waitFor();
      expect(await page.getByRole('alert').allTextContents()).toEqual([]);
    };
    await page.getByRole('button', { name: 'Write 24 keys' }).focus();
    await next(/one copy of a key/);
    expect(await page.locator('[aria-current=step]').textContent()).toBe('1. Write');
    await expect.poll(squares(page, 'up to date, 1'), PATIENCE).toBe(72);
    await next(/is its fallback/);
    await expect.poll(squares(page, 'not an owner'), PATIENCE).toBe(24);

    await next(/hold \d+ hints for it/);
    await expect.poll(squares(page, ', 2'), PATIENCE).toBe(72);
    const stale = await replica(page, 'storage-1').getByRole('img', { name: 'stale, 1' }).count();
    expect(stale).toBeGreaterThan(0);
    expect(await squares(page, 'hint, 2')()).toBe(stale);
    await expectToFit(page, 'break-it-hints');
    await next(/caught up/);
    await expect.poll(squares(page, 'up to date, 2'), PATIENCE).toBe(72);
    await expect.poll(squares(page, 'hint'), PATIENCE).toBe(0);

    await next(/disagree/);
    await expect.poll(carts(page), PATIENCE).toEqual(['tea, eggs', 'tea, milk', 'tea, milk', 'tea, milk']);
    expect(await page.locator('.replica-facts .diverged').count()).toBe(3);
    const top = async (selector: string) => (await page.locator(selector).first().boundingBox())?.y ?? 0;
    expect(await top('.replica.running')).toBeLessThan(await top('.side.far'));
    expect(await top('.replica.cut-off')).toBeGreaterThan(await top('.side.far'));
    await expectToFit(page, 'break-it-split');
    await visit(page, 'Overview');
    await visit(page, 'Break it');
    await page.getByText('Next: Heal').waitFor();
    await page.locator('.guide-next button:focus').waitFor();
    await next(/returned 2 values/);
    await expect.poll(() => page.locator('.replica-facts .siblings').count(), PATIENCE).toBe(6);
    await expectToFit(page, 'break-it-siblings');
    await next(/No acknowledged write was lost/);
    expect(await (await fetch(`${url}/v1/kv/break-it/cart`)).text()).toBe('eggs, milk, tea');
    await next(/three nodes again/, 'Tidy up');
    await replica(page, 'storage-3').waitFor({ state: 'detached' });
  }, 300_000);

  it('a step that is chosen out of order first runs the step that it needs', async () => {
    const page = await open(`${url}/console/break-it`);
    await press(page, '6. Heal');
    await press(page, 'Reconnect and read the cart');
    await expect
      .poll(() => page.getByRole('status').textContent(), PATIENCE)
      .toContain('This step needs “Split”, which ran first. The read returned 2 values');
    await press(page, 'Merge the siblings');
    await expect.poll(carts(page), PATIENCE).toEqual(Array(3).fill('eggs, milk, tea'));
  }, 120_000);

  it('the stream says why it fails while two of three nodes are away, and resumes', async () => {
    const page = await open(`${url}/console/break-it`);
    await replica(page, 'storage-0').getByRole('button', { name: 'Stop' }).click();
    await replica(page, 'storage-2').getByRole('button', { name: 'Cut off' }).press('Enter');
    await replica(page, 'storage-2').getByRole('button', { name: 'Reconnect' }).waitFor();
    expect(await page.locator(':focus').allTextContents()).toEqual(['Reconnect']);
    await press(page, 'Join storage-3');
    const refusal = page
      .getByRole('alert')
      .filter({ hasText: 'Start or reconnect storage-0 and storage-2 first.' });
    await refusal.waitFor();
    expect(await refusal.innerText()).toMatch(/Trace \w+ was not kept\./);
    expect(await refusal.getByRole('link').count()).toBe(0);
    await press(page, 'Write a stream of keys');
    const failure = page.getByText('The stream’s last request failed.');
    await failure.waitFor();
    expect(await replica(page, 'storage-0').locator('.badge').first().textContent()).toMatch(/^stopped/);
    await visit(page, 'Traces');
    await page.getByRole('searchbox').fill('break-it quorum_unavailable');
    await page
      .getByRole('row', { name: /503 quorum_unavailable/ })
      .first()
      .waitFor();
    await page.goBack();
    await refusal.waitFor();
    await press(page, 'Start');
    await refusal.waitFor({ state: 'detached' });
    await press(page, 'Reconnect');
    await failure.waitFor({ state: 'detached' });
    await expect.poll(squares(page, 'up to date, '), PATIENCE).toBeGreaterThan(3);
    await press(page, 'Stop the stream');
  }, 120_000);

  it('requests go around a node that is slowed down, and every page calls it slow while the stream goes on', async () => {
    const page = await open(`${url}/console/break-it`);
    await press(page, 'Write a stream of keys');
    await expect.poll(squares(page, 'up to date, '), PATIENCE).toBeGreaterThan(60);
    await replica(page, 'storage-1').getByRole('button', { name: 'Slow down' }).click();
    await replica(page, 'storage-1').getByText('slow, noticed').waitFor();
    await page.getByText(/last read and write took \d\d? ms/).waitFor();
    await expectToFit(page, 'break-it-slow');
    await visit(page, 'Overview');
    const warning = page.getByText(/storage-1 is slow: it has recently taken \d+ ms/);
    await warning.waitFor();
    await page.getByText('Break it is writing a stream of keys.').waitFor();
    const requests = async () =>
      Number((await page.getByText(/^[\d,]+ requests$/).innerText()).replaceAll(/\D/g, ''));
    const before = await requests();
    await expect.poll(requests, PATIENCE).toBeGreaterThan(before + 20);
    await page.getByRole('link', { name: 'storage-1' }).click();
    await page.getByRole('region', { name: 'State', exact: true }).getByText('slow').waitFor();
    await warning.waitFor();
    await expectToFit(page, 'node-slow');
    await visit(page, 'Ring');
    await page.getByLabel('Bucket').fill('b');
    await page.getByLabel('Key', { exact: true }).fill('k');
    await expect.poll(() => page.getByRole('row', { name: /storage-1.*slow/ }).count(), PATIENCE).toBe(2);
    await visit(page, 'Break it');
    await press(page, 'Speed up');
    await press(page, 'Stop the stream');
  }, 120_000);

  it('a control that fails in an outage states one outcome, which goes with the outage', async () => {
    const page = await open(`${url}/console/break-it`);
    await replica(page, 'storage-0').waitFor();
    await page.context().setOffline(true);
    await page.getByText('Could not refresh the nodes').waitFor();
    await replica(page, 'storage-0').getByRole('button', { name: 'Stop' }).click();
    await press(page, 'Write 24 keys');
    await expect
      .poll(async () => (await page.getByRole('alert').allInnerTexts()).slice(1), PATIENCE)
      .toEqual([
        'This step failed. The coordinator does not answer.',
        'The request to change the node failed. The coordinator does not answer. The change may still take effect.',
      ]);
    await page.context().setOffline(false);
    await expect.poll(() => page.getByRole('alert').count(), PATIENCE).toBe(0);
  });

  it('conflicting carts appear as siblings on each owner, and a hostile one stays text', async () => {
    const page = await open(`${url}/console/break-it`);
    await press(page, 'Write two conflicting carts');
    await expect.poll(() => page.locator('.replica-facts .siblings').count(), PATIENCE).toBe(6);
    const body = '<img src=x onerror=alert(1)>';
    await fetch(`${url}/v1/kv/break-it/cart?w=all`, { method: 'PUT', body });
    await expect.poll(carts(page), PATIENCE).toContain(body);
  }, 120_000);
});
