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
    await expectTexts(page, '.value pre', ['theirs']);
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
