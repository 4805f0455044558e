import { selfSigned } from '@circlet/shared/testing/certificate.ts';
import { temporaryFolder } from '@circlet/shared/testing/temporary-folder.ts';
import { beforeEach, describe, expect, it, onTestFinished } from 'vitest';
import { Oidc } from '../../../coordinator/src/auth/issuer.ts';
import { Certificate } from '../../../coordinator/src/server/certificate.ts';
import { mockProvider, signed, signingKey } from '../../../coordinator/testing/oidc-provider.ts';
import { browserForFile, expectToFit, NO_CHROMIUM } from '../../testing/browser.ts';
import { securedClusterForFile, signIn, type Tokens } from '../../testing/secured-cluster.ts';

const TOKENS: Tokens = {
  operator: [{ buckets: ['*'], may: ['admin'] }],
  reader: [{ buckets: ['carts'], may: ['read', 'list'] }],
  shop: [{ buckets: ['carts'], may: ['read', 'admin'] }],
};
const cluster = await securedClusterForFile(TOKENS);
const { url } = cluster;
const log = (): void => undefined;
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

  it('a JWT signs in with the rights of its roles, and an expired one or one without a role says why it does not', async () => {
    const key = await signingKey('key');
    const { issuer: iss } = await mockProvider(key);
    const issuer = new Oidc({ issuer: iss, audience: 'circlet', rolesClaim: 'groups', log });
    const page = await open(`${await cluster.listen({ issuer })}/console`);
    await signIn(page, await signed(key, { iss, groups: ['operator-role'], exp: 1 }));
    await page.getByRole('alert').getByText('it has expired').waitFor();
    await signIn(page, await signed(key, { iss, groups: ['guests'] }));
    await page.getByRole('alert').getByText('none of your roles has rights').waitFor();
    await signIn(page, await signed(key, { iss, groups: ['operator-role'] }));
    await page.getByRole('table', { name: 'Nodes' }).waitFor();
    expect(await page.locator('.account').innerText()).toContain('ann');
  });

  it('over TLS, the console signs in, plans in its worker and follows a bucket live', async () => {
    const { certFile, keyFile } = selfSigned(temporaryFolder());
    const tls = new Certificate(certFile, keyFile, log);
    onTestFinished(tls.close);
    const secure = await cluster.listen({ tls });
    const page = await open(`${secure}/console/ring?verb=join&names=a&zone=z&weight=1`);
    expect(page.url()).toMatch(/^https:/);
    await signIn(page, 'operator-token');
    await page.getByRole('table', { name: 'Transfers' }).waitFor();
    await page.getByRole('button', { name: 'Sign out' }).click();
    await page.goto(`${secure}/console/keys?bucket=carts`);
    await signIn(page, 'reader-token');
    await page.getByText('live', { exact: true }).waitFor();
    await fetch(`${cluster.openUrl}/v1/kv/carts/over-tls`, { method: 'PUT', body: 'v' });
    await page.getByRole('link', { name: 'over-tls' }).waitFor();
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
