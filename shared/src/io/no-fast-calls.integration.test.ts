import { spawnSync } from 'node:child_process';
import { expect, it } from 'vitest';

const urlOf = (path: string) => new URL(`../../../${path}`, import.meta.url).href;

/**
 * Makes the call on many small arrays, with a garbage collection inside one of the calls. Returns how the process ended.
 *
 * The optimised `callAll` depends on the shape of an object that is garbage. The large buffer brings V8 near its limit of
 * external memory, so moving the small arrays off the heap starts a collection, which discards that code while it runs.
 */
function endOf(setUp: string, call: string) {
  const program = `${setUp}
function callAll(arrays, shaped) {
  let sum = 0;
  for (const bytes of arrays) sum ^= ${call} + (shaped ? shaped.x : 0);
  return sum;
}
const small = (length) => Array.from({ length }, () => new Uint8Array(64));
function optimise() {
  const shaped = Object.assign(Object.create({}), { x: 1 });
  %PrepareFunctionForOptimization(callAll);
  for (let i = 0; i < 3_000; i++) callAll(small(2), i % 2 ? shaped : undefined);
  %OptimizeFunctionOnNextCall(callAll);
  callAll(small(2));
}
const arrays = small(60_001);
gc();
optimise();
globalThis.large = new ArrayBuffer(62 * 1024 * 1024);
callAll(arrays);`;
  const flags = [
    '--allow-natives-syntax',
    '--expose-gc',
    '--no-incremental-marking',
    '--retain-maps-for-n-gc=0',
  ];
  const { status, signal } = spawnSync(process.execPath, [...flags, '--input-type=module', '-e', program]);
  return signal ?? status;
}

it.each(['crc32(bytes)', 'isUtf8(bytes)'])(
  'a garbage collection inside %s does not abort one of our programs',
  (call) => {
    const setUp = `import '${urlOf('shared/bin/require-node.mjs')}';
import { isUtf8 } from 'node:buffer';
import { crc32 } from 'node:zlib';`;
    expect(endOf(setUp, call)).toBe(0);
  },
);

// The client runs in other people's processes, whose flags it must not change.
it.each([
  'client.fromUtf8(bytes).length',
  'client.toUtf8("text").length',
  'bytes.toBase64().length',
  'crypto.getRandomValues(bytes).length',
])("the client's call %s needs no flag", (call) => {
  expect(endOf(`import * as client from '${urlOf('client/src/bytes.ts')}';`, call)).toBe(0);
});
