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

  it('a deep link to an unknown page says so', async () => {
    const page = await open(`${url}/console/no/such`);
    await page.getByRole('heading', { name: 'No such page' }).waitFor();
    await expectToFit(page, 'no-such-page');
  });
});
