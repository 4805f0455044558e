import { expect } from 'vitest';

/** Checks, without a browser, that a coordinator sends a browser to the console and serves its script. */
export async function expectConsoleAt(url: string): Promise<void> {
  const page = await fetch(url, { headers: { accept: 'text/html' } });
  expect(page.status).toBe(200);
  expect(page.url).toBe(`${url}/console`);
  const [, path] = /<script [^>]*src="([^"]+)"/.exec(await page.text()) ?? [];
  const script = await fetch(`${url}${path}`);
  expect(script.headers.get('content-encoding')).toBe('gzip');
  expect(await script.text()).toContain('/v1/access');
}
