import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { expect, it } from 'vitest';

const PRINT_LATE_FLAGS = `
process.getBuiltinModule('node:v8').setFlagsFromString = console.log;
import('${new URL('heap.ts', import.meta.url).href}').then(({ tuneHeap }) => tuneHeap());`;

it("V8's memory reducer is turned off when Node starts, because a later change of its flags can abort the process", () => {
  const late = execFileSync(process.execPath, ['-e', PRINT_LATE_FLAGS], { encoding: 'utf8' });
  expect(late).toBe('--heap-growing-percent=100\n--no-allocation-site-pretenuring\n');
  const [shebang] = readFileSync(new URL('../../bin/coordinator.mjs', import.meta.url), 'utf8').split('\n');
  expect(shebang).toContain(' --no-memory-reducer');
});
