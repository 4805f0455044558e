import { beforeEach, describe, expect, it } from 'vitest';
import { browserForFile, expectToFit, NO_CHROMIUM } from '../../testing/browser.ts';
import { securedClusterForFile, signIn, type Tokens } from '../../testing/secured-cluster.ts';

const TOKENS: Tokens = {
  operator: [{ buckets: ['*'], may: ['admin'] }],
  shop: [{ buckets: ['carts'], may: ['read', 'admin'] }],
};
const cluster = await securedClusterForFile(TOKENS);
const { url } = cluster;
const open = browserForFile();
beforeEach(() => cluster.setTokens(TOKENS));

describe.skipIf(NO_CHROMIUM)('the console of a cluster that needs a token', () => {
  it('the console refuses a wrong token, and opens the deep link after a right one', async () => {
    const page = await open(`${url}/console?nodes=storage-1`);
    await signIn(page, 'schlüssel');
    await page.getByRole('alert').getByText('ASCII').waitFor();
    await signIn(page, 'wrong');
    await page.getByRole('alert').getByText('does not know this token').waitFor();
    await expectToFit(page, 'sign-in');
    await signIn(page, ' Bearer operator-token ');
    await page.getByRole('table').waitFor();
    expect(await page.getByRole('rowheader').allInnerTexts()).toEqual(['storage-1']);
    expect(await page.getByRole('navigation').innerText()).not.toContain('Break it');
  });

  it('the token survives a reload, reaches no other tab, and is gone after signing out', async () => {
    const page = await open(`${url}/console`);
    await signIn(page, 'operator-token');
    await page.getByRole('table').waitFor();
    await page.reload();
    await page.getByRole('table').waitFor();
    expect(await page.context().storageState()).toEqual({ cookies: [], origins: [] });
    await page.getByRole('button', { name: 'Sign out' }).click();
    await page.getByRole('button', { name: 'Sign in' }).waitFor();
    expect(await page.evaluate(() => sessionStorage.length)).toBe(0);
  });

  it("a token that is not an operator's sees whether the cluster serves, but no node", async () => {
    const page = await open(`${url}/console`);
    await signIn(page, 'shop-token');
    await page.getByRole('heading', { name: 'Serving' }).waitFor();
    await page.getByText('This token may not see the nodes').waitFor();
    expect(await page.locator('body').innerText()).not.toContain('storage-');
    await expectToFit(page, 'overview-without-admin');
  });

  it('the console drops its data and asks again when the token is revoked', async () => {
    const page = await open(`${url}/console`);
    await signIn(page, 'operator-token');
    await page.getByRole('table').waitFor();
    cluster.setTokens({});
    await page.getByRole('alert').getByText('does not know this token').waitFor();
    expect(await page.getByRole('table').count()).toBe(0);
  });
});
