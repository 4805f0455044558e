import { spawnSync } from 'node:child_process';
import { expect, it } from 'vitest';

/**
 * The optimised `checksumAll` depends on the shape of an object that is garbage. The large buffer brings V8 near its limit of
 * external memory, so moving the small arrays off the heap starts a collection, which discards that code while it runs.
 */
const PROGRAM = `
import { crc32 } from '${new URL('crc32.ts', import.meta.url).href}';
function checksumAll(arrays, shaped) {
  let sum = 0;
  for (const bytes of arrays) sum ^= crc32(bytes) + (shaped ? shaped.x : 0);
  return sum;
}
const small = (length) => Array.from({ length }, () => new Uint8Array(64));
function optimise() {
  const shaped = Object.assign(Object.create({}), { x: 1 });
  %PrepareFunctionForOptimization(crc32);
  %PrepareFunctionForOptimization(checksumAll);
  for (let i = 0; i < 1_000; i++) checksumAll(small(2), i % 2 ? shaped : undefined);
  %OptimizeFunctionOnNextCall(checksumAll);
  checksumAll(small(2));
}
const arrays = small(60_001);
gc();
optimise();
globalThis.large = new ArrayBuffer(62 * 1024 * 1024);
console.log(checksumAll(arrays) >>> 0);`;

it('a garbage collection during the checksum of a small array does not abort the process', () => {
  const flags = [
    '--allow-natives-syntax',
    '--expose-gc',
    '--no-incremental-marking',
    '--retain-maps-for-n-gc=0',
  ];
  const run = spawnSync(process.execPath, [...flags, '--input-type=module', '-e', PROGRAM], {
    encoding: 'utf8',
  });
  expect([run.signal, run.stdout]).toEqual([null, '1972200246\n']);
});
