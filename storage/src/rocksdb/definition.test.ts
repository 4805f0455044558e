import { expect, it, vi } from 'vitest';
import { StoreUnusable } from '../engines/errors.ts';
import { ROCKSDB } from './definition.ts';

vi.mock('@harperfast/rocksdb-js', () => ({ versions: { 'rocksdb-js': '2.13.0' } }));

it('the engine refuses another version of its library, and names the command that installs the right one', async () => {
  const failure = await ROCKSDB.load().catch((error) => error);
  expect(failure).toBeInstanceOf(StoreUnusable);
  expect(failure.message).toMatch(
    /found 2\.13\.0\. Run "npm install --save-exact @harperfast\/rocksdb-js@\d/,
  );
});
