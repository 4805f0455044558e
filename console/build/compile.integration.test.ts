import { expect, it } from 'vitest';
import { consoleFiles } from './files.ts';

it("the console's scripts are under 150 kB in all when compressed", async () => {
  const sizes = Object.entries(await consoleFiles())
    .filter(([name]) => name.endsWith('.js'))
    .map(([, base64]) => Buffer.byteLength(base64, 'base64'));
  expect(sizes).not.toEqual([]);
  expect(sizes.reduce((all, size) => all + size)).toBeLessThan(150_000);
});
