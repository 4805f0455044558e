import { connect } from '@circlet/client/index.ts';
import type { Locator, Page } from 'playwright-core';
import { beforeEach, describe, expect, it } from 'vitest';
import { browserForFile, expectToFit, NO_CHROMIUM, PATIENCE } from '../../testing/browser.ts';
import { securedClusterForFile, signIn, type Tokens } from '../../testing/secured-cluster.ts';

const grants = [{ buckets: ['*'], may: ['read', 'write', 'list', 'admin'] }] as const;
const TOKENS: Tokens = { ada: grants, bob: grants };
const cluster = await securedClusterForFile(TOKENS);
const { raw } = connect({ url: cluster.openUrl });
const open = browserForFile();
beforeEach(() => cluster.setTokens(TOKENS));

const button = (page: Page, name: string): Locator => page.getByRole('button', { name, exact: true });
const field = (page: Page, name: string): Locator => page.getByRole('textbox', { name, exact: true });

async function openAsAda(query: string): Promise<Page> {
  const page = await open(`${cluster.url}/console/keys?${query}`);
  await signIn(page, 'ada-token');
  return page;
}

async function edit(page: Page, value: string): Promise<void> {
  await button(page, 'Edit').click();
  await field(page, 'Value').fill(value);
}

async function stored(bucket: string, atomic = false): Promise<string[]> {
  const { siblings } = await raw.get(bucket, 'k', { atomic });
  return siblings.map(({ value }) => Buffer.from(value).toString());
}

/** The next write reaches the coordinator, and the page gets no response. */
async function loseOneResponse(page: Page): Promise<void> {
  let isLost = false;
  await page.route('**/v1/**/k*', async (route) => {
    if (isLost || route.request().method() !== 'PUT') return await route.continue();
    isLost = true;
    await route.fetch();
    await route.abort();
  });
}

/** Holds back the page's writes until the returned function lets them through, or breaks them off. */
async function holdWrites(page: Page): Promise<(fate: 'continue' | 'abort') => void> {
  const { promise, resolve } = Promise.withResolvers<'continue' | 'abort'>();
  await page.route('**/v1/**', async (route) => {
    await route[route.request().method() === 'GET' ? 'continue' : await promise]();
  });
  return resolve;
}

async function visit(page: Page, name: string): Promise<void> {
  await page.getByRole('navigation', { name: 'Pages' }).getByRole('link', { name }).click();
  await page.getByRole('heading', { name, level: 1 }).waitFor();
}

describe.skipIf(NO_CHROMIUM)("accidents on the console's keys", () => {
  it('a second click or Enter does not pass the confirmation, and Escape gives the focus back', async () => {
    await raw.put('twice', 'k', 'v');
    const page = await openAsAda('bucket=twice&key=k');
    await button(page, 'Delete').focus();
    await page.clock.install({ time: 0 });
    await page.clock.pauseAt(600_000);
    await page.keyboard.press('Enter');
    await page.keyboard.press('Enter');
    await page.clock.runFor(500);
    await button(page, 'Delete the key').click({ force: true });
    expect(await page.getByRole('dialog').count()).toBe(1);
    await page.clock.resume();
    await page.keyboard.press('Escape');
    await button(page, 'Delete').and(page.locator(':focus')).waitFor();
    expect(await stored('twice')).toEqual(['v']);
  });

  it('a second Enter on "Change the expiry" sets none', async () => {
    await raw.put('lasting', 'k', 'v');
    const page = await openAsAda('bucket=lasting&key=k');
    await button(page, 'Change the expiry').press('Enter');
    await page.keyboard.press('Enter');
    expect(await page.locator('input:focus:user-invalid').count()).toBe(1);
  });

  it('a draft survives a link, a reload and a new sign-in, but no other token sees it', async () => {
    await raw.put('drafts', 'k', 'old');
    const page = await openAsAda('bucket=drafts&key=k');
    await edit(page, 'mine');
    await page.getByRole('link', { name: 'Connect' }).click();
    await page.getByRole('link', { name: 'k', exact: true }).click();
    expect(await field(page, 'Value').inputValue()).toBe('mine');
    await page.reload();
    expect(await field(page, 'Value').inputValue()).toBe('mine');
    await expectToFit(page, 'keys-draft');

    cluster.setTokens({ bob: grants });
    await signIn(page, 'bob-token');
    await button(page, 'Edit').waitFor();
    cluster.setTokens({ ada: grants });
    await signIn(page, 'ada-token');
    await button(page, 'Save').click();
    await page.getByText('The value is saved.').waitFor();
    expect(await stored('drafts')).toEqual(['mine']);
    await page.reload();
    await button(page, 'Edit').waitFor();
  });

  it('a draft that returns to a changed key shows the change, and the expiry that it would keep', async () => {
    await raw.put('changed', 'k', 'old');
    const page = await openAsAda('bucket=changed&key=k');
    await edit(page, 'mine');
    await raw.put('changed', 'k', 'theirs', { replace: true, ttlSeconds: 7_200 });
    await page.reload();
    await page.getByText('The key has changed since you began.').waitFor();
    expect(await page.locator('.value pre').textContent()).toBe('theirs');
    expect(await page.getByLabel('TTL in seconds').getAttribute('placeholder')).toContain('in 2 hours');
  });

  it('the draft of a new key survives a reload with its file', async () => {
    const page = await openAsAda('bucket=uploads&view=new');
    await field(page, 'Key').fill('k');
    await button(page, 'File').click();
    const upload = (buffer: Buffer): Promise<void> =>
      page.getByLabel('Choose a file').setInputFiles({ name: 'f', mimeType: 'font/woff', buffer });
    await upload(Buffer.alloc(600 * 1024));
    await page.getByText('The file has 600 KiB, and a value at most 512 KiB.').waitFor();
    await upload(Buffer.from('\0OK'));
    await page.getByText('The value has 3 B').waitFor();
    await page.reload();
    await button(page, 'Create').click();
    await expect.poll(() => stored('uploads'), PATIENCE).toEqual(['\0OK']);
  });

  it("a draft that does not fit the tab's storage says so, and survives a link", async () => {
    const page = await openAsAda('bucket=full&view=new');
    await field(page, 'Value').fill('x');
    await page.evaluate(() => sessionStorage.setItem('ballast', 'x'.repeat(5 * 1024 * 1024 - 2_000)));
    await field(page, 'Value').fill('x '.repeat(2_000));
    await page.getByText('so a reload loses it').waitFor();
    await page.getByRole('link', { name: 'Connect' }).click();
    await page.getByRole('link', { name: 'New key' }).click();
    expect(await field(page, 'Value').inputValue()).toHaveLength(4_000);
  });

  it('signing out asks about drafts, and leaves none in the tab', async () => {
    const page = await openAsAda('bucket=private&view=new');
    await field(page, 'Value').fill('secret');
    await button(page, 'Sign out').click();
    await page.getByText('Signing out discards 1 unsaved draft.').waitFor();
    await button(page, 'Discard and sign out').click();
    await page.getByLabel('Token', { exact: true }).waitFor();
    expect(await page.evaluate(() => Object.keys(sessionStorage))).toEqual([]);
  });

  it('an edit that outlasts its value needs a new TTL, and is stored with that', async () => {
    await raw.put('outlasted', 'k', 'old', { atomic: true, ttlSeconds: 600 });
    const page = await openAsAda('bucket=outlasted&atomic=1&key=k');
    await edit(page, 'mine');
    await raw.delete('outlasted', 'k', { atomic: true });
    await page.clock.setFixedTime(Date.now() + 700_000);
    await button(page, 'Save').click();
    await page.getByText('Its time has run out, so it needs a new TTL.').waitFor();
    await page.getByLabel('TTL in seconds').fill('600');
    expect(await page.getByRole('alert').count()).toBe(0);
    await button(page, 'Save').click();
    await button(page, 'Show the current value').click();
    await page.getByText('This key has no value.').waitFor();
    await button(page, 'Save').click();
    await page.getByText('The value is saved.').waitFor();
    expect((await raw.get('outlasted', 'k', { atomic: true })).siblings[0]?.ttlSeconds).toBeGreaterThan(400);
  });

  it.each([
    ['an ordinary key', 'lost', false, 'key=k'],
    ['an atomic key', 'lost', true, 'key=k'],
    ['a new key', 'lost-new', false, 'view=new&prefix=k'],
  ])('a save of %s whose response was lost can be repeated', async (_, bucket, atomic, query) => {
    const isNew = query !== 'key=k';
    if (!isNew) await raw.put(bucket, 'k', 'old', { atomic });
    const page = await openAsAda(`bucket=${bucket}&atomic=${Number(atomic)}&${query}`);
    await (isNew ? field(page, 'Value').fill('mine') : edit(page, 'mine'));
    await loseOneResponse(page);
    const submit = button(page, isNew ? 'Create' : 'Save');
    await submit.click();
    await page.getByText('The coordinator does not answer. The change may still take effect.').waitFor();
    await field(page, 'Value').fill('mine, and more');
    await submit.click();
    await button(page, 'Edit').waitFor();
    expect(await stored(bucket, atomic)).toEqual(['mine, and more']);
  });

  it("a repeated save does not replace another's write", async () => {
    await raw.put('overtaken', 'k', 'old');
    const page = await openAsAda('bucket=overtaken&key=k');
    await edit(page, 'mine');
    await loseOneResponse(page);
    await button(page, 'Save').click();
    await page.getByText('The change may still take effect.').waitFor();
    await raw.put('overtaken', 'k', 'theirs', { replace: true });
    await button(page, 'Save').click();
    await page.getByText('the key has changed since you read it').waitFor();
    expect(await stored('overtaken')).toEqual(['theirs']);
  });

  it.each([
    ['an ordinary key', false],
    ['an atomic key', true],
  ])('a new expiry of %s does not reach a value that the page has not shown', async (_, atomic) => {
    await raw.put('unseen', 'k', 'old', { atomic });
    const page = await openAsAda(`bucket=unseen&atomic=${Number(atomic)}&key=k`);
    const ttl = async () => (await raw.get('unseen', 'k', { atomic })).siblings[0]?.ttlSeconds;
    await button(page, 'Change the expiry').click();
    await page.getByLabel('Time to live', { exact: true }).fill('1');
    await raw.put('unseen', 'k', 'theirs', atomic ? { atomic } : { replace: true });
    await button(page, 'Set the expiry').click();
    await button(page, 'Show the current value').click();
    expect(await ttl()).toBeUndefined();
    await page.locator('.value pre', { hasText: 'theirs' }).waitFor();
    await button(page, 'Set the expiry').click();
    await page.getByText('The expiry is changed.').waitFor();
    expect(await ttl()).toBeGreaterThan(3_000);
  });

  it('the fields take no text during a save, also after a visit to another page', async () => {
    await raw.put('busy', 'k', 'old');
    const page = await openAsAda('bucket=busy&key=k');
    await edit(page, 'mine');
    const release = await holdWrites(page);
    await field(page, 'Content type').press('Enter');
    await button(page, 'Saving…').waitFor();
    expect(await field(page, 'Value').isEditable()).toBe(false);
    expect(await page.locator(':focus').textContent()).toBe('Saving…');
    await visit(page, 'Ring');
    await page.goBack();
    expect(await field(page, 'Value').isEditable()).toBe(false);
    release('continue');
    await page.locator('.value pre', { hasText: 'mine' }).waitFor();
  });

  it('a write that fails after the user has left is reported on the open page', async () => {
    await raw.put('left', 'k', 'v');
    const page = await openAsAda('bucket=left&key=k');
    const release = await holdWrites(page);
    await button(page, 'Delete').click();
    await button(page, 'Delete the key').click();
    await visit(page, 'Ring');
    release('abort');
    const report = page.getByRole('alert').filter({ hasText: 'The change may still take effect.' });
    await report.waitFor();
    await expectToFit(page, 'keys-failed-elsewhere');
    await report.getByRole('link', { name: 'the ordinary key k in left' }).click();
    await button(page, 'Edit').waitFor();
    await button(page, 'Dismiss').click();
    expect(await report.count()).toBe(0);
  });

  it('a slow Create leaves the user on the page that they have gone to', async () => {
    const page = await openAsAda('bucket=slow&view=new&prefix=k');
    await field(page, 'Value').fill('mine');
    const release = await holdWrites(page);
    await button(page, 'Create').click();
    await visit(page, 'Ring');
    release('continue');
    await expect
      .poll(() => page.evaluate(() => Object.keys(sessionStorage).join()), PATIENCE)
      .not.toContain('draft');
    expect(page.url()).toBe(`${cluster.url}/console/ring`);
    expect(await stored('slow')).toEqual(['mine']);
  });

  it('the properties keep a draft, and an edit ends what was said of the last save', async () => {
    const page = await openAsAda('bucket=tuned&view=properties');
    const limit = page.getByLabel('valueBytes', { exact: true });
    await limit.fill('99999999');
    await button(page, 'Save the properties').click();
    await page.getByText('Could not save the properties.').waitFor();
    await limit.fill('100');
    expect.soft(await page.getByRole('alert').count()).toBe(0);
    await button(page, 'Save the properties').click();
    await page.getByText('The properties are saved.').waitFor();
    await limit.fill('200');
    expect.soft(await page.getByText('The properties are saved.').count()).toBe(0);
    await page.reload();
    expect(await limit.inputValue()).toBe('200');
    await button(page, 'Cancel').click();
    await button(page, 'Discard the draft').click();
    await page.getByRole('link', { name: 'Properties' }).click();
    expect(await limit.inputValue()).toBe('100');
  });

  it('the draft of a new key stays with its folder and kind', async () => {
    const page = await openAsAda('bucket=placed&view=new&prefix=z/');
    await field(page, 'Value').fill('mine');
    for (const [query, key, value] of [
      ['prefix=other/', 'other/', ''],
      ['prefix=z/&atomic=1', 'z/', ''],
      ['prefix=z/', 'z/', 'mine'],
    ]) {
      await page.goto(`${cluster.url}/console/keys?bucket=placed&view=new&${query}`);
      expect([await field(page, 'Key').inputValue(), await field(page, 'Value').inputValue()]).toEqual([
        key,
        value,
      ]);
    }
  });

  it('a Create whose response was lost can be repeated after a visit to another page and a reload', async () => {
    const page = await openAsAda('bucket=returned&view=new&prefix=k');
    await field(page, 'Value').fill('mine');
    await loseOneResponse(page);
    await button(page, 'Create').click();
    await page.getByText('The change may still take effect.').waitFor();
    await visit(page, 'Overview');
    await page.goBack();
    await page.reload();
    await button(page, 'Create').click();
    await button(page, 'Edit').waitFor();
    expect(await stored('returned')).toEqual(['mine']);
  });

  it('a key that cannot be loaded says that its draft is kept', async () => {
    await raw.put('outage', 'k', 'old');
    const page = await openAsAda('bucket=outage&key=k');
    await edit(page, 'mine');
    await page.route('**/v1/kv/outage/k*', (route) => route.abort());
    await page.reload();
    await page.getByText('This tab still has your draft.').waitFor();
    await page.unrouteAll();
    expect(await field(page, 'Value').inputValue()).toBe('mine');
  });

  it('a second Enter on Edit adds no line to the value, but a later one does', async () => {
    await raw.put('entered', 'k', 'v');
    const page = await openAsAda('bucket=entered&key=k');
    await button(page, 'Edit').focus();
    await page.clock.install({ time: 0 });
    await page.clock.pauseAt(600_000);
    await page.keyboard.press('Enter');
    await page.keyboard.press('Enter');
    expect(await field(page, 'Value').inputValue()).toBe('v');
    await page.clock.runFor(1_000);
    await page.keyboard.press('Enter');
    expect(await field(page, 'Value').inputValue()).toContain('\n');
  });
});
