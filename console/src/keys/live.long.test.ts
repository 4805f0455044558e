import { connect } from '@circlet/client/index.ts';
import { embeddedClusterForFile } from '@circlet/cluster/testing/fixtures.ts';
import type { Page } from 'playwright-core';
import { describe, expect, it } from 'vitest';
import { browserForFile, expectToFit, NO_CHROMIUM, PATIENCE } from '../../testing/browser.ts';

const cluster = await embeddedClusterForFile();
const circlet = connect({ url: cluster.url, w: 'all' });
const open = browserForFile();

const linkTo = (query: string): string => `${cluster.url}/console/keys?${query}`;
const expectTexts = (page: Page, selector: string, texts: string[]): Promise<void> =>
  expect.poll(() => page.locator(selector).allTextContents(), PATIENCE).toEqual(texts);

describe.skipIf(NO_CHROMIUM)("the live updates of the console's keys", () => {
  it('the list and the open key follow writes and expiries, but leave an edit and a selection alone', async () => {
    const flags = circlet.bucket('flags', { format: 'text' });
    await flags.set('banner', 'old');
    const page = await open(linkTo('bucket=flags&key=banner'));
    await expectTexts(page, '.live', ['live', 'live']);
    await flags.set('banner', 'new');
    await flags.set('checkout', 'on', { ttlSeconds: 4 });
    await expectTexts(page, '.value pre', ['new']);
    await expectTexts(page, '.key-table a', ['banner', 'checkout']);
    await expectToFit(page, 'keys-live');
    await expectTexts(page, '.key-table a', ['banner']);

    await page.getByRole('button', { name: 'Edit', exact: true }).click();
    const draft = page.getByRole('textbox', { name: 'Value', exact: true });
    await draft.fill('mine');
    await flags.set('banner', 'theirs');
    await flags.set('search', 'on');
    await expectTexts(page, '.key-table a', ['banner', 'search']);
    await page.getByLabel('Select search').check();
    await expectTexts(page, '.live', ['paused', 'paused']);
    expect(await draft.inputValue()).toBe('mine');
    expect(await page.locator('.value').count()).toBe(0);
    await page.getByRole('button', { name: 'Cancel' }).click();
    await page.getByRole('button', { name: 'Discard the draft' }).click();
    await expectTexts(page, '.value pre', ['theirs']);
  });

  it('the time left counts down, in the value and in the editor', async () => {
    await circlet.raw.put('timed', 'k', 'v', { ttlSeconds: 3_000 });
    const page = await open(linkTo('bucket=timed&key=k'));
    await page.getByText(/\(in \d+ minutes\)/).waitFor();
    const { expiresAt = '' } = (await circlet.raw.get('timed', 'k')).siblings[0] ?? {};
    await page.clock.setFixedTime(Date.parse(expiresAt) - 80_000);
    await page.getByText('(in 80 seconds)').waitFor();
    await page.getByRole('button', { name: 'Edit', exact: true }).click();
    await page.getByPlaceholder(/unchanged: expires in \d+ seconds/).waitFor();
    await page.clock.setFixedTime(Date.parse(expiresAt) + 60_000);
    await expect
      .poll(() => page.getByLabel('TTL in seconds').getAttribute('placeholder'), PATIENCE)
      .toBe('run out: enter a new TTL');
  });

  it('a key that cannot be read is not called live, and its error goes with the cause', async () => {
    await circlet.raw.put('outage', 'k', 'v');
    const page = await open(linkTo('bucket=outage&key=k'));
    await expectTexts(page, '.live', ['live', 'live']);
    await page.route('**/v1/kv/outage/k*', (route) => route.abort());
    await page.getByRole('button', { name: 'Reload' }).click();
    await expectTexts(page, '.live', ['live', 'out of date']);
    await page.unrouteAll();
    await expectTexts(page, '.live', ['live', 'live']);
    expect(await page.getByRole('alert').count()).toBe(0);
  });

  it('Cancel ends the error of a refused expiry, and the pause', async () => {
    await circlet.raw.put('refused', 'k', 'v');
    const page = await open(linkTo('bucket=refused&key=k'));
    await page.getByRole('button', { name: 'Change the expiry' }).click();
    await page.getByLabel('Time to live', { exact: true }).fill('9999');
    await page.getByLabel('Unit of Time to live').selectOption('days');
    await page.getByRole('button', { name: 'Set the expiry' }).click();
    await page.getByText('An expiry can be at most 3,660 days away.').waitFor();
    await page.getByRole('button', { name: 'Cancel' }).click();
    await expectTexts(page, '.live', ['live', 'live']);
    expect(await page.getByRole('alert').count()).toBe(0);
  });

  it('a list whose folders hold too much gives up its watch, and polls', async () => {
    const files = circlet.bucket('files', { format: 'text' });
    for (const key of ['a/1', 'a/2', 'a/3']) await files.set(key, 'x'.repeat(400_000));
    const page = await open(linkTo('bucket=files'));
    await page.waitForEvent('requestfailed', (request) => request.url().includes('/v1/watch/'));
    await files.set('b', '');
    await expectTexts(page, '.key-table a', ['a/', 'b']);
    await expectTexts(page, '.live', ['every 3 s']);
  });

  it('four windows with two views each leave connections for requests, and all update', async () => {
    const notes = circlet.bucket('notes', { format: 'text' });
    await notes.set('k', 'first');
    const pages = [await open(linkTo('bucket=notes&key=k'))];
    for (const first of Array<Page>(3).fill(pages[0] as Page)) {
      const [page] = await Promise.all([
        first.waitForEvent('popup'),
        first.evaluate(() => void window.open(location.href)),
      ]);
      await expect.poll(() => page.locator('.live').count(), PATIENCE).toBe(2);
      pages.push(page);
    }
    // The views race for the streams, so any three may have them.
    const badges = () => Promise.all(pages.map((page) => page.locator('.live').allTextContents()));
    await expect
      .poll(async () => (await badges()).flat().toSorted(), PATIENCE)
      .toEqual([...Array(5).fill('every 3 s'), ...Array(3).fill('live')]);
    await notes.set('k', 'seen');
    for (const page of pages) await expectTexts(page, '.value pre', ['seen']);
  });
});
