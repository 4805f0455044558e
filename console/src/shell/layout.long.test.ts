import { describe, expect, it } from 'vitest';
import { browserForFile, expectToFit, NO_CHROMIUM, PATIENCE } from '../../testing/browser.ts';
import { devClusterForFile } from '../../testing/dev-cluster.ts';

const url = await devClusterForFile();
const open = browserForFile();

describe.skipIf(NO_CHROMIUM)("the console's navigation", () => {
  it('a browser at / reaches the overview, and the keyboard and the history move between pages', async () => {
    const page = await open(url);
    await page.getByRole('heading', { name: 'Overview' }).waitFor();
    expect(page.url()).toBe(`${url}/console`);
    for (const key of ['Tab', 'Tab', 'Tab', 'Enter']) await page.keyboard.press(key);
    await expect.poll(() => page.title(), PATIENCE).toBe('Ring · Circlet');
    expect(page.url()).toBe(`${url}/console/ring`);
    await page.goBack();
    await expect.poll(() => page.title(), PATIENCE).toBe('Overview · Circlet');
  });

  it.each(['Back', 'the tab'])('%s returns to the search, the scroll position and the focus', async (way) => {
    const page = await open(`${url}/console/ring`);
    await page.setViewportSize({ width: 800, height: 400 });
    await page.getByLabel('Bucket').fill('carts');
    await page.getByLabel('Zone').focus();
    const top = await page.evaluate(() => scrollY);
    expect(top).toBeGreaterThan(400);
    await page.getByRole('link', { name: 'Traces' }).click();
    await page.getByRole('heading', { name: 'Recent traces' }).waitFor();
    if (way === 'Back') await page.goBack();
    else await page.getByRole('link', { name: 'Ring' }).click();
    await page.getByLabel('Zone').and(page.locator(':focus')).waitFor();
    await expect.poll(() => page.evaluate(() => scrollY), PATIENCE).toBe(top);
    expect(await page.getByLabel('Bucket').inputValue()).toBe('carts');
  });

  it('every tab fits on a narrow phone', async () => {
    const page = await open(`${url}/console`);
    await page.setViewportSize({ width: 360, height: 740 });
    const tabs = page.getByRole('navigation', { name: 'Pages' });
    expect(await tabs.evaluate((nav) => nav.scrollWidth - nav.clientWidth)).toBe(0);
  });

  it('a list that could not be refreshed is not called live, and recovers by itself', async () => {
    const page = await open(`${url}/console/keys?bucket=recovers`);
    const live = page.getByText('live', { exact: true });
    await live.waitFor();
    await page.route('**/v1/**', (route) => route.abort());
    await fetch(`${url}/v1/kv/recovers/new-key`, { method: 'PUT', body: 'v' });
    await page.getByText('Could not refresh the keys').waitFor();
    expect(await live.count()).toBe(0);
    await page.unrouteAll();
    await page.getByRole('link', { name: 'new-key' }).waitFor();
    await live.waitFor();
    expect(await page.getByText('Could not refresh the keys').count()).toBe(0);
  });

  it('a deep link to an unknown page says so', async () => {
    const page = await open(`${url}/console/no/such`);
    await page.getByRole('heading', { name: 'No such page' }).waitFor();
    await expectToFit(page, 'no-such-page');
  });
});
