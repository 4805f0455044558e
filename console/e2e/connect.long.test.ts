import { execFileSync } from 'node:child_process';
import { mkdtempSync, writeFileSync } from 'node:fs';
import { delimiter, join } from 'node:path';
import { connect } from '@circlet/client/index.ts';
import type { Page } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { NewUser } from '../../tools/testing/new-user.ts';
import { browserForFile, expectToFit, NO_CHROMIUM } from '../testing/browser.ts';
import { securedClusterForFile, signIn } from '../testing/secured-cluster.ts';
import { CLONE, SNIPPETS } from '../src/keys/snippets.ts';

const BUCKET = `-Ada's "list" $é`;
const { url, openUrl } = await securedClusterForFile({
  ada: [{ buckets: [BUCKET], may: ['read', 'write', 'list'] }],
});
const { raw } = connect({ url: openUrl });
const open = browserForFile();

const user = new NewUser();
afterAll(() => user.leave(), 300_000);

async function openConnect(origin: string, atomic: boolean): Promise<Page> {
  const query = new URLSearchParams({ bucket: BUCKET, atomic: atomic ? '1' : '', view: 'connect' });
  const page = await open(`${origin}/console/keys?${query.toString()}`);
  if (origin === url) await signIn(page, 'ada-token');
  return page;
}

/** Returns the caption of each step, and what its Copy button copies. */
async function copySteps(page: Page, language: string): Promise<[string, string][]> {
  await page.context().grantPermissions(['clipboard-read', 'clipboard-write']);
  await page.getByRole('combobox', { name: 'Language' }).selectOption(language);
  const steps: [string, string][] = [];
  for (const figure of await page.getByRole('figure').all()) {
    await figure.getByRole('button', { name: 'Copy' }).click();
    await figure.getByText('Copied.').waitFor();
    const copied = await page.evaluate(() => navigator.clipboard.readText());
    expect(copied).toBe(await figure.locator('pre').textContent());
    steps.push([(await figure.getAttribute('aria-label')) ?? '', copied]);
  }
  return steps;
}

describe.skipIf(NO_CHROMIUM)("the console's programs under Connect", () => {
  let clone: string;
  beforeAll(() => {
    clone = user.cloneRepository();
    Object.assign(user.env, {
      NPM_CONFIG_PREFIX: user.home,
      PATH: join(user.home, 'bin') + delimiter + user.env['PATH'],
      // A new user would first compile the standard library.
      GOCACHE: execFileSync('go', ['env', 'GOCACHE'], { encoding: 'utf8' }).trim(),
    });
  });

  it.each(Object.keys(SNIPPETS))(
    '%s installs and runs as copied, for both kinds of key and with or without a token',
    async (language) => {
      const folder = mkdtempSync(join(user.home, 'project-'));
      for (const [origin, atomic] of [
        [url, true],
        [openUrl, false],
      ] as const) {
        const page = await openConnect(origin, atomic);
        const env = origin === url ? { CIRCLET_TOKEN: 'ada-token' } : {};
        let printed = '';
        for (const [caption, text] of await copySteps(page, language)) {
          const [, file] = /^Save as (.+)/.exec(caption) ?? [];
          if (file !== undefined) writeFileSync(join(folder, file), text);
          else if (caption === 'Run') printed = (await user.run(text, folder, env)).stdout;
          // The second program uses the installation of the first.
          else if (atomic) await user.run(text.replaceAll(CLONE, clone), folder);
        }
        expect(printed.trim()).toMatch(/^"?world"?$/);
        expect((await raw.delete(BUCKET, 'hello', { atomic })).existed).toBe(true);
        await expectToFit(page, `keys-connect-${language}`);
      }
    },
    900_000,
  );

  it('without a clipboard, Copy selects the text and says so', async () => {
    const page = await openConnect(openUrl, false);
    await page.evaluate(() => Object.defineProperty(navigator, 'clipboard', { value: undefined }));
    const run = page.getByRole('figure', { name: 'Run' });
    await run.getByRole('button', { name: 'Copy' }).click();
    await run.getByText('The text is selected.').waitFor();
    expect(await page.evaluate(() => String(getSelection()))).toBe('node hello.mjs');
  });
});
