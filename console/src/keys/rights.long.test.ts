import { connect } from '@circlet/client/index.ts';
import { describe, expect, it } from 'vitest';
import { browserForFile, NO_CHROMIUM } from '../../testing/browser.ts';
import { securedClusterForFile, signIn } from '../../testing/secured-cluster.ts';

const { url, openUrl } = await securedClusterForFile({
  reader: [{ buckets: ['carts'], may: ['read'] }],
  writer: [{ buckets: ['carts'], may: ['write', 'list'] }],
});
const open = browserForFile();

describe.skipIf(NO_CHROMIUM)("the console's keys and ring with a limited token", () => {
  it('a token that may only read opens and locates a key, and is offered no write, listing or ring', async () => {
    await connect({ url: openUrl }).raw.put('carts', 'alice', 'green tea');
    const page = await open(`${url}/console/keys`);
    await signIn(page, 'reader-token');
    await page.getByRole('link', { name: 'carts' }).click();
    await page.getByText('Could not load the keys.').waitFor();
    await page.getByRole('link', { name: 'Properties' }).click();
    await page.getByText('A change needs the admin right').waitFor();
    await page.getByLabel('Prefix').fill('alice');
    await page.getByRole('button', { name: 'Open as a key' }).click();
    await page.getByText('green tea').waitFor();
    await page
      .getByRole('region', { name: 'Key', exact: true })
      .getByText('This token may not write')
      .waitFor();
    expect(await page.getByRole('main').innerText()).not.toMatch(
      /Edit|Delete|Change the expiry|New key|storage-/,
    );

    await page.getByRole('link', { name: 'Show on the ring' }).click();
    await page.getByRole('table', { name: 'Preference list' }).waitFor();
    expect(await page.getByRole('slider').count()).toBe(0);
  });

  it('a token that may write but not read is told why it has no form for a new key', async () => {
    const page = await open(`${url}/console/keys?bucket=carts&view=new`);
    await signIn(page, 'writer-token');
    await page.getByRole('region', { name: 'New ordinary key' }).getByText('may not read').waitFor();
    expect(await page.locator('.bucket-links').textContent()).toMatch(/^This token may not read/);
    expect(await page.getByRole('button', { name: 'Create' }).count()).toBe(0);
  });
});
