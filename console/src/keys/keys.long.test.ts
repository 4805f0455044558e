import { embeddedClusterForFile } from '@circlet/cluster/testing/fixtures.ts';
import { connect, type RawGetOptions } from '@circlet/client/index.ts';
import type { Locator, Page } from 'playwright-core';
import { describe, expect, it } from 'vitest';
import { browserForFile, expectToFit, NO_CHROMIUM, PATIENCE } from '../../testing/browser.ts';

const cluster = await embeddedClusterForFile();
const { raw } = connect({ url: cluster.url });
const open = browserForFile();

const linkTo = (params: Record<string, string>): string =>
  `${cluster.url}/console/keys?${new URLSearchParams(params).toString()}`;
const button = (within: Page | Locator, name: string): Locator =>
  within.getByRole('button', { name, exact: true });
const field = (page: Page, name: string): Locator => page.getByRole('textbox', { name, exact: true });
const listed = (page: Page): Promise<string[]> => page.locator('.key-table a').allTextContents();
const shown = (page: Page): Promise<string[]> => page.locator('.value pre').allTextContents();

async function stored(bucket: string, key: string, options?: RawGetOptions): Promise<string[]> {
  const { siblings } = await raw.get(bucket, key, options);
  return siblings.map(({ value }) => Buffer.from(value).toString()).toSorted();
}

async function save(page: Page, label = 'Save'): Promise<void> {
  await button(page, label).click();
  await page.getByText('The value is saved.').waitFor();
}

describe.skipIf(NO_CHROMIUM)("the console's keys", () => {
  it('a search finds keys by a part of their name or by their siblings, and folders can be counted', async () => {
    await Promise.all(Array.from({ length: 600 }, (_, i) => raw.put('finds', `a/${i}`, 'v')));
    for (const [key, body] of [
      ['z/Twin', '1'],
      ['z/Twin', '2'],
      ['z/twig', ''],
    ] as const)
      await fetch(`${cluster.url}/v1/kv/finds/${encodeURIComponent(key)}`, { method: 'PUT', body });
    const page = await open(linkTo({ bucket: 'finds' }));
    await button(page, 'Count keys').click();
    await expect
      .poll(() => page.getByRole('rowheader').allTextContents(), PATIENCE)
      .toEqual(['a/ 600 keys', 'z/ 2 keys']);
    await expectToFit(page, 'keys-counted');
    await field(page, 'Name contains').fill('twi');
    await page.keyboard.press('Enter');
    await expect.poll(() => listed(page), PATIENCE).toEqual(['z/Twin', 'z/twig']);
    await button(page, 'With siblings').click();
    await expect.poll(() => listed(page), PATIENCE).toEqual(['z/Twin']);
    expect(await page.getByRole('button', { name: /Delete/, disabled: false }).count()).toBe(0);
  });

  it('a listed key that the coordinator could not read is marked', async () => {
    await raw.put('unread', 'k', 'v');
    const page = await open(linkTo({}));
    await page.route(/values=meta/, async (route) => {
      const real = (await (await route.fetch()).json()) as object;
      await route.fulfill({ json: { ...real, objects: [{ key: 'k', status: 503 }] } });
    });
    await page.goto(linkTo({ bucket: 'unread' }));
    await expect
      .poll(() => page.getByRole('rowheader').allTextContents(), PATIENCE)
      .toEqual(['k cannot be read']);
  });

  it('a value that too few owners gave is marked', async () => {
    await raw.put('degraded', 'k', 'v');
    const page = await open(linkTo({}));
    await page.route('**/v1/kv/degraded/k*', async (route) => {
      const response = await route.fetch();
      await route.fulfill({ response, headers: { ...response.headers(), 'circlet-degraded': 'true' } });
    });
    await page.goto(linkTo({ bucket: 'degraded', key: 'k' }));
    await expect.poll(() => page.getByText('This may be stale.').count(), PATIENCE).toBe(1);
  });

  it('a lock shows its value and waiters, and its bucket accounts for the queue', async () => {
    const locks = () => connect({ url: cluster.url }).atomic('locked');
    const held = await locks().lock('job', { value: `<b>ada</b>${'x'.repeat(2_000)}` });
    const waiting = locks().lock('job');
    const page = await open(linkTo({ bucket: 'locked', atomic: '1', key: 'job' }));
    await page.getByText('Its queue has 1 waiter.').waitFor();
    await page.reload();
    await page.getByText('<b>ada</b>').waitFor();
    await page.getByRole('link', { name: 'the queues of its locks' }).waitFor();
    await expectToFit(page, 'keys-lock');
    await held.release();
    await (await waiting).release();
  });

  it('a key is created, listed and deleted, and creating it twice writes nothing', async () => {
    const page = await open(linkTo({}));
    await field(page, 'Bucket').fill('notes');
    await page.keyboard.press('Enter');
    await page.getByText('This bucket has no ordinary keys.').waitFor();
    const create = async (value: string): Promise<void> => {
      await page.getByRole('link', { name: 'New key' }).click();
      await field(page, 'Key').fill('today');
      await field(page, 'Value').fill(value);
      await button(page, 'Create').click();
    };
    await create('first');
    await expect.poll(() => shown(page), PATIENCE).toEqual(['first']);
    await expect.poll(() => listed(page), PATIENCE).toEqual(['today']);
    await create('second');
    await page.getByRole('link', { name: 'Open the key' }).click();
    expect(await stored('notes', 'today')).toEqual(['first']);

    await button(page, 'Delete').click();
    await button(page, 'Delete the key').click();
    await page.getByText('This key has no value.').waitFor();
    await expect.poll(() => listed(page), PATIENCE).toEqual([]);
    await create('third');
    await expect.poll(() => shown(page), PATIENCE).toEqual(['third']);
    expect(await stored('notes', 'today')).toEqual(['third']);
  });

  it('an edit keeps the content type, the metadata and the expiry, and a new TTL keeps the value', async () => {
    const fields = { contentType: 'application/vnd.user+json', meta: { source: 'signup: café' } };
    await raw.put('users', 'alice', '{"id":12345678901234567890,"tags":[]}', { ...fields, ttlSeconds: 3600 });
    const page = await open(linkTo({ bucket: 'users', key: 'alice' }));
    await expect
      .poll(() => shown(page), PATIENCE)
      .toEqual(['{\n  "id": 12345678901234567890,\n  "tags": []\n}']);
    expect(await page.locator('.json-name').allTextContents()).toEqual(['"id":', '"tags":']);
    await expectToFit(page, 'keys-json');
    await button(page, 'Edit').click();
    await field(page, 'Value').fill('{"id":');
    await button(page, 'Save').click();
    await page.getByText('The value is not valid JSON: line 1, column 7 needs a value.').waitFor();
    await field(page, 'Value').fill('{"id":1}');
    await expectToFit(page, 'keys-edit');
    const touched = await raw.touch('users', 'alice', { ttlSeconds: 7200 });
    await save(page);
    const [edited] = (await raw.get('users', 'alice')).siblings;
    expect(edited).toMatchObject(fields);
    expect(edited?.ttlSeconds).toBeGreaterThan(7000);
    expect(edited?.expiresAt).toBe(touched?.expiresAt);

    await button(page, 'Edit').click();
    await page.getByLabel('TTL in seconds').fill('900');
    await save(page);
    expect(await stored('users', 'alice')).toEqual(['{"id":1}']);
    expect((await raw.get('users', 'alice')).siblings[0]?.ttlSeconds).toBeLessThanOrEqual(900);
  });

  it.each([
    ['an ordinary key', false],
    ['an atomic key', true],
  ])('the expiry of %s is set and removed without a write of its value', async (_, atomic) => {
    await raw.put('leases', 'k', 'held', { atomic });
    const page = await open(linkTo({ bucket: 'leases', key: 'k', atomic: atomic ? '1' : '0' }));
    const writes: string[] = [];
    page.on(
      'request',
      (request) => request.method() === 'GET' || writes.push(new URL(request.url()).pathname),
    );
    await button(page, 'Change the expiry').click();
    await page.getByLabel('Time to live', { exact: true }).fill('2');
    await button(page, 'Set the expiry').click();
    await page.getByText(/\d\d:\d\d:\d\d \(in 2 hours\)/).waitFor();
    await expect.poll(() => page.locator('td.expires').textContent(), PATIENCE).toMatch(/\d\d:\d\d:\d\d$/);
    await button(page, 'Change the expiry').click();
    await button(page, 'Never expire').click();
    await expect.poll(() => page.locator('td.expires').textContent(), PATIENCE).toBe('never');
    expect(writes).toEqual(Array(2).fill(`/v1/touch/${atomic ? 'atomic' : 'kv'}/leases/k`));
  });

  it.each([
    ['ordinary', false],
    ['atomic', true],
  ])(
    'a bucket of %s keys is found by its data, has folders, and is deleted in parts',
    async (kind, atomic) => {
      const bucket = `shop-${kind}`;
      const keys = ['eu/user:1', 'eu/user:2', 'eu/vat', 'europe', 'readme', 'us/user:3'];
      for (const key of keys) await raw.put(bucket, key, 'value', { atomic });
      const left = async () => (await raw.keyPage(bucket, { atomic })).keys;
      const page = await open(linkTo({}));
      await page.getByRole('row', { name: new RegExp(`^${bucket} .*6 \\d+ B`) }).waitFor();
      await expectToFit(page, 'keys-buckets');
      await page.getByRole('link', { name: bucket }).click();
      await expect.poll(() => listed(page), PATIENCE).toEqual(['eu/', 'us/', 'europe', 'readme']);
      await page.getByRole('link', { name: 'eu/' }).click();
      await expect.poll(() => listed(page), PATIENCE).toEqual(['user:', 'vat']);
      await page.getByRole('link', { name: bucket }).click();

      await page.getByLabel('Select eu/', { exact: true }).check();
      await page.getByLabel('Select readme').check();
      await button(page, 'Delete 2 selected').click();
      await expectToFit(page, 'keys-delete');
      expect(await button(page, 'Delete the keys').isDisabled()).toBe(true);
      await page.getByLabel('Type the name of the bucket').fill(bucket);
      await button(page, 'Delete the keys').click();
      await page.getByText('Deleted 4 keys.').waitFor();
      await expect.poll(left, PATIENCE).toEqual(['europe', 'us/user:3']);

      await button(page, 'Delete all').click();
      await page.getByLabel('Type the name of the bucket').fill(bucket);
      await page.keyboard.press('Enter');
      await page.getByText(`This bucket has no ${kind} keys.`).waitFor();
    },
  );

  it('a delete of many keys shows its progress, and can be stopped', async () => {
    for (const key of ['a', 'b', 'c']) await raw.put('stopped', key, 'value');
    const page = await open(linkTo({ bucket: 'stopped' }));
    // The delete of the second key gets no response.
    await page.route('**/v1/kv/stopped/b*', () => undefined);
    await page.getByLabel('Select this page').check();
    await button(page, 'Delete 3 selected').click();
    await button(page, 'Delete the keys').click();
    await page.getByText('Deleted 1 key so far.').waitFor();
    await button(page, 'Stop').click();
    await page.getByText('Stopped after 1 key.').waitFor();
    await expect.poll(() => listed(page), PATIENCE).toEqual(['b', 'c']);
  });

  it('bytes show as a dump, are edited as hex, are replaced from a file and are downloaded', async () => {
    await raw.put('files', 'blob', Uint8Array.of(0, 255, 65));
    const page = await open(linkTo({ bucket: 'files', key: 'blob' }));
    await expect
      .poll(async () => (await shown(page)).join(), PATIENCE)
      .toMatch(/^000000 {2}00 ff 41 +\.\.A$/);
    await button(page, 'Edit').click();
    await button(page, 'Hex').click();
    await field(page, 'Value').fill('00 4f 4b');
    await save(page);
    expect(await stored('files', 'blob')).toEqual(['\0OK']);

    const buffer = Buffer.from('R0lGODlhAQABAIAAAAAAAP///yH5BAEAAAAALAAAAAABAAEAAAIBRAA7', 'base64');
    await button(page, 'Edit').click();
    await page.getByLabel('Choose a file').setInputFiles({ name: 'dot.gif', mimeType: 'image/gif', buffer });
    await page.getByText(`The value has ${buffer.length} B`).waitFor();
    await save(page);
    await expect
      .poll(
        () => page.locator('.value img').evaluate((image: HTMLImageElement) => image.naturalWidth),
        PATIENCE,
      )
      .toBe(1);
    const [download] = await Promise.all([page.waitForEvent('download'), button(page, 'Download').click()]);
    expect(Buffer.concat(await (await download.createReadStream()).toArray())).toEqual(buffer);
    expect(download.suggestedFilename()).toBe('blob.gif');
  });

  it.each([
    ['an ordinary key', 'plain', false, 'The tag that you read no longer matches (412).'],
    ['a key of an lww bucket', 'latest', false, 'The tag that you read no longer matches (412).'],
    ['an atomic key', 'stock', true, 'The compare-and-set failed (412).'],
  ])(
    'an edit or delete of %s that has changed writes nothing until the change was shown',
    async (_, bucket, atomic, message) => {
      if (bucket === 'latest') await raw.setBucket(bucket, { reconcile: 'lww' });
      const overwrite = async (value: string): Promise<void> => {
        await raw.put(bucket, 'k', value, {
          atomic,
          context: (await raw.get(bucket, 'k', { atomic })).context,
        });
      };
      await overwrite('old');
      const page = await open(linkTo({ bucket, key: 'k', atomic: atomic ? '1' : '0' }));
      await button(page, 'Edit').click();
      await field(page, 'Value').fill('mine');
      await overwrite('theirs');
      await button(page, 'Save').click();
      await page.getByText(message).waitFor();
      expect(await stored(bucket, 'k', { atomic })).toEqual(['theirs']);
      await expectToFit(page, `keys-conflict-${bucket}`);
      await button(page, 'Show the current value').click();
      await expect.poll(() => shown(page), PATIENCE).toEqual(['theirs']);
      await save(page);
      expect(await stored(bucket, 'k', { atomic })).toEqual(['mine']);

      await button(page, 'Delete').click();
      await overwrite('newer');
      await button(page, 'Delete the key').click();
      await page.getByText(message).waitFor();
      expect(await stored(bucket, 'k', { atomic })).toEqual(['newer']);
    },
  );

  it('atomic keys are listed apart from ordinary ones, and show their revision', async () => {
    await raw.put('both', 'ordinary', 'x');
    const { revision } = await raw.put('both', 'counter', '7', { atomic: true });
    const page = await open(linkTo({ bucket: 'both' }));
    await expect.poll(() => listed(page), PATIENCE).toEqual(['ordinary']);
    await page.getByRole('link', { name: 'Atomic ≈ 1 key' }).click();
    await page.getByRole('link', { name: 'counter' }).click();
    await page.getByText(`revision ${revision}`).waitFor();
    expect(await listed(page)).toEqual(['counter']);
  });

  it('siblings show side by side, and one is kept or they are merged', async () => {
    const put = (value: string): Promise<unknown> =>
      raw.put('carts', 'alice', value, {
        contentType: 'application/json',
        meta: { device: `${value.length}` },
      });
    await put('["tea"]');
    await put('["cake"]');
    const page = await open(linkTo({ bucket: 'carts', key: 'alice' }));
    const siblings = page.getByRole('region', { name: /^Sibling/ });
    await page.getByText('This key has 2 siblings.').waitFor();
    await page.getByRole('row', { name: 'alice 2 siblings 15 B' }).waitFor();
    await expectToFit(page, 'keys-siblings');
    expect((await siblings.first().boundingBox())?.y).toBe((await siblings.last().boundingBox())?.y);
    await button(siblings.filter({ hasText: 'cake' }), 'Keep this one').click();
    await page.getByRole('dialog').getByText('discard 1 other sibling?').waitFor();
    await expectToFit(page, 'keys-keep');
    await button(page, 'Discard the others').click();
    await page.getByText('The value is saved.').waitFor();
    expect(await stored('carts', 'alice')).toEqual(['["cake"]']);
    expect((await raw.get('carts', 'alice')).siblings[0]?.meta).toEqual({ device: '8' });

    await put('["jam"]');
    await button(page, 'Reload').click();
    await button(siblings.first(), 'Merge into this one').click();
    await field(page, 'Value').fill('["cake","jam"]');
    await button(page, 'Replace the siblings').click();
    await page.getByRole('dialog').getByText('Replace 2 siblings').waitFor();
    expect(await stored('carts', 'alice')).toHaveLength(2);
    await save(page, 'Keep only this value');
    expect(await stored('carts', 'alice')).toEqual(['["cake","jam"]']);
  });

  it('a delete that is concurrent with a write shows as a sibling, and can be kept', async () => {
    const { context } = await raw.put('carts', 'bob', 'old');
    await raw.delete('carts', 'bob', { context });
    await raw.put('carts', 'bob', 'new', { context });
    const page = await open(linkTo({ bucket: 'carts', key: 'bob' }));
    await button(page, 'Keep the delete').click();
    await button(page, 'Discard the others').click();
    await page.getByText('The key is deleted.').waitFor();
    expect(await stored('carts', 'bob')).toEqual([]);
  });

  it("a bucket's properties are changed one at a time, but not to a bad value", async () => {
    await raw.setBucket('sessions', { ttlSeconds: 60, r: 1 });
    const page = await open(linkTo({}));
    await page.getByRole('link', { name: 'sessions' }).click();
    await page.getByRole('link', { name: 'Properties' }).click();
    const choose = (name: string, value: string) =>
      page.getByLabel(name, { exact: true }).selectOption(value);
    const saved = async (message: string, confirmation?: string): Promise<unknown> => {
      await button(page, 'Save the properties').click();
      if (confirmation !== undefined) await button(page, confirmation).click();
      await page.getByText(message).waitFor();
      return (await raw.getBucket('sessions')).properties;
    };
    await choose('reconcile', 'module');
    await field(page, 'Name of the reconciler').fill('misspelt');
    expect(await saved('Could not save the properties.')).toEqual({ ttlSeconds: 60, r: 1 });
    await raw.updateBucket('sessions', { ttlSeconds: 7_200 });
    await choose('reconcile', 'lww');
    await choose('w', '3');
    await choose('r', '');
    expect(await saved('The properties are saved.', 'Keep only the latest')).toEqual({
      ttlSeconds: 7_200,
      reconcile: 'lww',
      w: 3,
    });
    await expect.poll(() => page.getByLabel('ttlSeconds', { exact: true }).inputValue(), PATIENCE).toBe('2');
    await expectToFit(page, 'keys-properties');
  });

  it('hostile buckets, keys, values and metadata stay text, and every key survives a deep link', async () => {
    const markup = '<img src=x onerror=alert(1)><script>alert(2)</script>';
    const bucket = '<b>/..%2F';
    const keys = [
      markup,
      '../../v1/cluster',
      'a/./b',
      '%2e%2e%',
      'a+b c&key=d#e?',
      'line\r\nbreak\t\u0001',
      '\u202Egpj.exe',
      '\uFEFF ',
      'é'.repeat(512),
    ];
    const fields = {
      contentType: `text/html; ${markup}`,
      meta: Object.fromEntries([['__proto__', markup]]) as Record<string, string>,
    };
    for (const [at, key] of keys.entries()) await raw.put(bucket, key, `${at}${markup}`, fields);
    const page = await open(linkTo({ bucket, folders: 'none' }));
    await expect.poll(async () => (await listed(page)).length, PATIENCE).toBe(keys.length);
    expect(await listed(page)).toEqual(
      expect.arrayContaining([markup, 'lineU+000DU+000AbreakU+0009U+0001', 'U+202Egpj.exe', 'U+FEFFU+0020']),
    );
    const values: string[] = [];
    for (const link of await page
      .locator('.key-table a')
      .evaluateAll((all: HTMLAnchorElement[]) => all.map(({ href }) => href))) {
      await page.goto(link);
      await page.getByText(`__proto__: ${markup}`).waitFor();
      values.push(...(await shown(page)));
      expect(await page.locator('main :is(img, script, b)').count()).toBe(0);
    }
    expect(values.toSorted()).toEqual(keys.map((_, at) => `${at}${markup}`));
    await expectToFit(page, 'keys-hostile');

    const svg = `<svg xmlns="http://www.w3.org/2000/svg" width="40" height="40" onload="alert(3)"><script>alert(4)</script></svg>`;
    await raw.put(bucket, 'svg', svg, { contentType: 'image/svg+xml' });
    await page.goto(linkTo({ bucket, key: 'svg' }));
    const image = page.locator('.value img');
    await expect.poll(() => image.evaluate((each: HTMLImageElement) => each.naturalWidth), PATIENCE).toBe(40);
    expect(await image.getAttribute('src')).toMatch(/^data:/);
  });

  it('a link to a name that no key can have says so, and does not open a similar key', async () => {
    await raw.put('odd', '\uFFFD', 'another key');
    const page = await open(`${linkTo({ bucket: 'odd' })}&key=%FF`);
    await page.getByText('bytes that are not UTF-8').waitFor();
    expect(await page.getByRole('region').count()).toBe(0);
    await page.goto(linkTo({ bucket: 'odd', key: '..' }));
    await page.getByText('which a URL path cannot carry').waitFor();
  });

  it('many keys are paged, narrowed by a prefix, and a page has a deep link', async () => {
    const keys = Array.from({ length: 250 }, (_, at) => `k${String(at).padStart(3, '0')}`);
    await connect({ url: cluster.url, w: 'all' })
      .bucket('many')
      .setMany(keys.map((key) => [key, '']));
    const page = await open(linkTo({ bucket: 'many' }));
    const expectPage = (from: number, to: number): Promise<void> =>
      expect.poll(() => listed(page), PATIENCE).toEqual(keys.slice(from, to));
    await expectPage(0, 50);
    await button(page, 'Next').click();
    await expectPage(50, 100);
    await page.keyboard.press('Enter');
    await expectPage(100, 150);
    await button(page, 'Previous').click();
    await expectPage(50, 100);
    await page.reload();
    await expectPage(50, 100);
    await expectToFit(page, 'keys-many');
    await field(page, 'Prefix').fill('k24');
    await page.keyboard.press('Enter');
    await expectPage(240, 250);
  });

  it('the row of a key stays in view when the key opens, and when it closes on a phone', async () => {
    await Promise.all(Array.from({ length: 50 }, (_, at) => raw.put('tall', `k${100 + at}`, '')));
    const page = await open(linkTo({ bucket: 'tall' }));
    const last = page.getByRole('link', { name: 'k149' });
    const isInView = (): Promise<boolean> =>
      last.evaluate((link) => {
        const { x, y, height } = link.getBoundingClientRect();
        return link.contains(document.elementFromPoint(x + 2, y + height / 2));
      });
    await last.click();
    await button(page, 'Edit').waitFor();
    expect(await isInView()).toBe(true);
    await page.setViewportSize({ width: 375, height: 740 });
    await page.getByRole('link', { name: 'Back to the list' }).click();
    await expect.poll(isInView, PATIENCE).toBe(true);
  });

  it.each([
    ['z/', []],
    ['z:', []],
    ['m/', Array.from({ length: 50 }, (_, at) => `z${at}`)],
  ])('the folder %s shows although a page of plain keys precedes it', async (folder, later) => {
    const bucket = `late ${folder}`;
    const keys = Array.from({ length: 55 }, (_, at) => [`a${at}`, `${folder}${at}`]).flat();
    await Promise.all([...keys, ...later].map((key) => raw.put(bucket, key, '', { w: 'all' })));
    const page = await open(linkTo({ bucket }));
    await button(page, 'Next').click();
    await page.getByRole('link', { name: 'a9', exact: true }).waitFor();
    expect(await page.locator('.folder').allTextContents()).toEqual([folder]);
  });

  it('Enter opens the bucket that the filter shows, and a link opens the name as typed', async () => {
    await raw.setBucket('baskets', { r: 1 });
    const page = await open(linkTo({}));
    await field(page, 'Bucket').fill('basket');
    await page.getByRole('link', { name: 'baskets' }).waitFor();
    expect(await page.getByRole('link', { name: 'basket', exact: true }).getAttribute('href')).toMatch(
      /=basket$/,
    );
    await expectToFit(page, 'keys-filtered');
    await page.keyboard.press('Enter');
    await page.getByRole('navigation', { name: 'Folders' }).waitFor();
    expect(await page.getByRole('heading', { level: 1 }).textContent()).toBe('baskets');
  });

  it('a joiner shows as a box only where it is no part of an emoji or a word', async () => {
    const whole = ['می\u200Cخواهم', '👩🏽\u200D💻 at work'];
    for (const key of ['ad\u200Dmin', ...whole]) await raw.put('joined', key, '');
    const page = await open(linkTo({ bucket: 'joined' }));
    await expect.poll(() => listed(page), PATIENCE).toEqual(['adU+200Dmin', ...whole]);
  });

  it('metadata is written and shown as UTF-8', async () => {
    const asHeader = (text: string): string => Buffer.from(text).toString('latin1');
    await raw.put('authors', 'k', 'v', { meta: { author: asHeader('Zoë') } });
    const page = await open(linkTo({ bucket: 'authors', key: 'k' }));
    await page.getByText('author: Zoë').waitFor();
    await button(page, 'Edit').click();
    await field(page, 'Metadata').fill('author: Noël 東京');
    await save(page);
    expect((await raw.get('authors', 'k')).siblings[0]?.meta).toEqual({ author: asHeader('Noël 東京') });
  });

  it("the replicas' answers show equal digests, and then the owner that is down", async () => {
    await raw.put('users', 'carol', 'x', { w: 'all' });
    const page = await open(linkTo({ bucket: 'users', key: 'carol' }));
    const replicas = page.getByRole('region', { name: 'Replicas' });
    await button(page, 'Wait for every owner').click();
    const digests = async (): Promise<string[]> =>
      (await replicas.locator('td.mono').allTextContents()).filter(Boolean);
    await expect.poll(digests, PATIENCE).toHaveLength(3);
    expect(new Set(await digests()).size).toBe(1);

    await cluster.stopReplica('storage-1');
    await button(page, 'Wait for every owner').click();
    await replicas.getByText('Not every owner answered.').waitFor();
    expect(await replicas.getByRole('row', { name: 'storage-1' }).textContent()).toMatch(
      /skipped|unreachable/,
    );
    await expectToFit(page, 'keys-replica-down');
    expect(await page.getByText('This may be stale.').count()).toBe(0);

    await button(page, 'Edit').click();
    await cluster.stopReplica('storage-2');
    await button(page, 'Save').click();
    const failure = await page.getByRole('alert').filter({ hasText: 'Could not save' }).innerText();
    expect(failure).toMatch(/^Could not save the value\. At \d\d:\d\d:\d\d: /);
    // The save reads the key's expiry first. Once the coordinator knows that the owners are down, it says so.
    expect(failure).toMatch(
      / but 1 [a-z ]+\. (The other owners are down[^.]*\. )?(This request changed nothing|The change may)[^.]*\. Trace \w+\s*$/,
    );
    await expectToFit(page, 'keys-save-failed');
    await button(page, 'Cancel').click();
    await button(page, 'Reload').click();
    await page.getByText(/Could not (load|refresh) the key/).waitFor();
    await page.getByText(/2 replicas.* but 1 /).waitFor();
    await page.goto(linkTo({ bucket: 'users', atomic: '1' }));
    await page.getByText('Too few replicas of some keys answered').waitFor();
    await page.goto(linkTo({ bucket: 'users' }));
    await page.getByText('This list may be stale.').waitFor();
    expect(await listed(page)).toContain('carol');
  });
});
