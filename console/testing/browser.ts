import { join } from 'node:path';
import { type Browser, chromium, type Page } from 'playwright-core';
import { afterAll, expect, onTestFinished } from 'vitest';
import { findProgram } from '../../tools/scripts/ensure-programs.ts';

const executablePath = findProgram('chromium');

/** For `describe.skipIf`. */
export const NO_CHROMIUM = executablePath === undefined;

/** For `expect.poll`, and Playwright's own waits. */
export const PATIENCE = { timeout: 60_000, interval: 100 };

const DESKTOP = { viewport: { width: 1280, height: 800 }, colorScheme: 'light' } as const;
const PHONE = { viewport: { width: 360, height: 740 }, colorScheme: 'dark' } as const;

/** Opens a URL in a new tab, which closes with the test. */
export type Open = (url: string) => Promise<Page>;

/**
 * One Chromium for all tests of a file. A test fails if its page logs an error, throws, opens a dialog,
 * violates the content security policy or requests anything from another origin.
 */
export function browserForFile(): Open {
  let launching: Promise<Browser> | undefined;
  afterAll(async () => await (await launching)?.close());
  return async (url) => {
    const browser = await (launching ??= chromium.launch({
      executablePath: executablePath as string,
      args: ['--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1'],
    }));
    // The certificates of the tests are self-signed.
    const context = await browser.newContext({ ...DESKTOP, ignoreHTTPSErrors: url.startsWith('https:') });
    context.setDefaultTimeout(PATIENCE.timeout);
    const page = await context.newPage();
    const faults = watchForFaults(page, new URL(url).origin);
    onTestFinished(async () => {
      // A live view can have a request in a test's route, which closing the context would make throw.
      await page.unrouteAll({ behavior: 'ignoreErrors' });
      await context.close();
      expect(faults).toEqual([]);
    });
    await page.goto(url);
    return page;
  };
}

function watchForFaults(page: Page, origin: string): readonly string[] {
  const faults: string[] = [];
  // Chromium reports violations of the policy here too.
  page.on('console', (message) => {
    // It also logs every response that is not a success, although the API's 404 or 503 is an answer.
    const isAnswer =
      message.text().startsWith('Failed to load resource') && !message.location().url.includes('/assets/');
    if (message.type() === 'error' && !isAnswer) faults.push(message.text());
  });
  page.on('pageerror', (error) => faults.push(error.stack ?? error.message));
  page.on('dialog', (dialog) => {
    faults.push(`dialog: ${dialog.message()}`);
    void dialog.dismiss();
  });
  page.on('request', (request) => {
    if (new URL(request.url()).origin !== origin) faults.push(`request to ${request.url()}`);
  });
  return faults;
}

/**
 * Checks that the page needs no sideways scrolling on a desktop or a phone. If `SCREENSHOTS` names a folder,
 * it also saves a light desktop picture and a dark phone picture there.
 */
export async function expectToFit(page: Page, name: string): Promise<void> {
  const folder = process.env['SCREENSHOTS'];
  for (const [device, { viewport, colorScheme }] of Object.entries({ phone: PHONE, desktop: DESKTOP })) {
    await page.setViewportSize(viewport);
    await page.emulateMedia({ colorScheme });
    // Charts follow a resize in the next frame.
    await page.evaluate(
      () => new Promise((done) => requestAnimationFrame(() => requestAnimationFrame(done))),
    );
    if (folder) await page.screenshot({ path: join(folder, `${name}-${device}.png`), fullPage: true });
    const width = await page.evaluate(() => document.documentElement.scrollWidth);
    expect(width, `the width of ${name} on a ${device}`).toBeLessThanOrEqual(viewport.width);
  }
}
