import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { connect } from '@circlet/client/index.ts';
import { embeddedClusterForFile } from '@circlet/cluster/testing/fixtures.ts';
import { describe, expect, it } from 'vitest';
import { browserForFile, expectToFit, NO_CHROMIUM } from '../../testing/browser.ts';

const CIRCLET = join(import.meta.dirname, '../../../cli/bin/circlet.mjs');
const cluster = await embeddedClusterForFile();
const { raw } = connect({ url: cluster.url });
const open = browserForFile();

const linkTo = (atomic: boolean, params: Record<string, string>): string =>
  `${cluster.url}/console/keys?${new URLSearchParams({ ...params, atomic: atomic ? '1' : '' }).toString()}`;

describe.skipIf(NO_CHROMIUM).each([
  { kind: 'atomic', atomic: true },
  { kind: 'ordinary', atomic: false },
])("the console's $kind keys", ({ kind, atomic }) => {
  it('a list and a missing key of the other kind lead to them', async () => {
    await raw.put(kind, 'alice', 'Bern', { atomic });
    const page = await open(linkTo(!atomic, { bucket: kind, key: 'alice' }));
    await page.getByText(`This bucket has ${kind} keys`).waitFor();
    await page.getByText(`A separate ${kind} key has this name.`).waitFor();
    await expectToFit(page, `keys-other-${kind}`);
    await page.getByRole('link', { name: 'Open that one' }).click();
    expect(await page.locator('.value pre').textContent()).toBe('Bern');
  });

  it('the form for a new key names its kind, and keeps the draft when that changes', async () => {
    const bucket = `new-${kind}`;
    const page = await open(linkTo(!atomic, { bucket, view: 'new' }));
    await page.getByRole('textbox', { name: 'Key', exact: true }).fill('k');
    await page.getByRole('combobox', { name: 'Kind' }).selectOption(kind);
    await page.getByRole('heading', { name: `New ${kind} key` }).waitFor();
    await expectToFit(page, `keys-new-${kind}`);
    await page.getByRole('button', { name: 'Create', exact: true }).click();
    await page.getByRole('button', { name: 'Edit', exact: true }).waitFor();
    expect((await raw.keyPage(bucket, { atomic })).keys).toEqual(['k']);
  });

  it('the commands under Connect work when pasted, whatever the bucket is called', async () => {
    const bucket = `-Ada's "${kind}" $list`;
    const page = await open(linkTo(atomic, { bucket }));
    await page.getByRole('link', { name: 'Connect' }).click();
    for (const name of ['curl', 'Command line']) {
      await page.getByRole('combobox', { name: 'Language' }).selectOption(name);
      const script = `circlet() { "${process.execPath}" "${CIRCLET}" "$@"; }\n${await page.getByRole('figure', { name: 'Run' }).locator('pre').textContent()}`;
      expect((await promisify(execFile)('sh', ['-ec', script])).stdout).toMatch(/"world"$/);
      expect((await raw.delete(bucket, 'hello', { atomic })).existed).toBe(true);
    }
    await expectToFit(page, `keys-connect-${kind}`);
  });
});
