import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, expect, it, vi } from 'vitest';
import { LIMITS, type Limits, WAITING_MAX } from './limits.ts';
import { type MergeFailure, Reconcilers } from './reconcilers.ts';

/** These tests use real child processes, to show that a module's faults stay in its own process. */
const opened: (() => Promise<void>)[] = [];

afterEach(async () => {
  for (const close of opened.splice(0)) await close();
});

async function load(
  modules: Readonly<Record<string, string>>,
  limits: Partial<Limits> = {},
): Promise<Reconcilers> {
  const directory = mkdtempSync(join(tmpdir(), 'circlet-reconcilers-'));
  for (const [file, source] of Object.entries(modules)) writeFileSync(join(directory, file), source);
  const reconcilers = await Reconcilers.load(directory, { ...LIMITS, ...limits });
  opened.push(async () => {
    await reconcilers.close();
    rmSync(directory, { recursive: true });
  });
  return reconcilers;
}

/** Returns a module in which the longest text wins. It runs the code `trouble` if a sibling is "trouble". */
function longest(trouble = ''): string {
  return `
    export const samples = ['tea', 'cups'];
    const order = (one, other) => other.length - one.length || (one < other ? -1 : 1);
    export const merge = (siblings, { key }) => {
      const texts = siblings.map((sibling) => sibling.text());
      if (texts.includes('trouble')) { ${trouble} }
      return texts.toSorted(order)[0];
    };`;
}

const PLACE = { bucket: 'carts', key: '17' };

async function merged(reconcilers: Reconcilers, name: string, ...texts: string[]): Promise<string> {
  const siblings = texts.map((text) => ({ value: Buffer.from(text), contentType: 'text/plain' }));
  const result = await reconcilers.merge(name, siblings, PLACE);
  return typeof result === 'string' ? `(${result satisfies MergeFailure})` : Buffer.from(result).toString();
}

it('modules load in a CommonJS project, whether they use export or exports', async () => {
  const reconcilers = await load({
    'package.json': '{ "type": "commonjs" }',
    'typed.ts': `const unused: number = 1;${longest()}`,
    'plain.js': longest(),
    'common.js': longest().replaceAll('export const ', 'exports.'),
  });
  for (const name of ['typed', 'plain', 'common'])
    expect(await merged(reconcilers, name, 'tea', 'cups')).toBe('cups');
});

it('a module that calls process.send does not disturb its check or its merges', async () => {
  const reconcilers = await load({
    'a.mjs': `process.send?.('ready');${longest("process.send?.('done');")}`,
  });
  expect(reconcilers.refused).toEqual([]);
  expect(await merged(reconcilers, 'a', 'trouble', 'tea')).toBe('trouble');
});

it('TypeScript and JavaScript modules of a directory merge, and invalid ones are refused with the reason', async () => {
  const reconcilers = await load({
    'a.ts': longest()
      .replace('(siblings, { key })', '(siblings: readonly any[], { key }: { key: string })')
      .replace('(one, other) =>', '(one: string, other: string) =>'),
    'b.mjs': longest(),
    'broken.ts': 'export const samples = [1, 2];\nexport const merge = () => {',
    'first.mjs': 'export const samples = [1, 2]; export const merge = ([first]) => first.value;',
    'nothing.mjs': 'export const samples = [1, 2];',
    'one.mjs': 'export const samples = [1]; export const merge = () => 1;',
    'throws.ts': 'export const samples = [1, 2];\nexport const merge = () => missing();',
    'twice.js': longest(),
    'twice.mjs': longest(),
    'a.test.ts': 'no module',
    'README.md': 'no module',
  });
  expect(reconcilers.names).toEqual(['a', 'b']);
  expect(await merged(reconcilers, 'a', 'tea', 'water')).toBe('water');
  expect(await merged(reconcilers, 'b', 'tea', 'water', 'cup')).toBe('water');
  expect(await merged(reconcilers, 'first', 'tea')).toBe('(unknown)');
  expect(await merged(reconcilers, 'toString', 'tea')).toBe('(unknown)');
  expect(reconcilers.refused.map(({ name, why }) => `${name}: ${why}`)).toEqual([
    expect.stringMatching(/^broken: .*broken\.ts:2\n.*SyntaxError/s),
    expect.stringMatching(/^first: merge is not commutative/),
    'nothing: it exports no function "merge".',
    'one: it exports no array "samples" of 2 to 64 values.',
    expect.stringMatching(/^throws: merge\(\[a\]\) throws.*ReferenceError.*throws\.ts:2:/s),
    'twice: twice.js and twice.mjs have the same name.',
  ]);
});

it.each([
  ['throws', 'throw new Error()', 'threw'],
  ['returns a promise', 'return Promise.reject(new Error())', 'threw'],
  ['returns nothing', 'return', 'threw'],
  ['returns more than 4 MiB', 'return "x".repeat(2 ** 22 + 1)', 'too_large'],
])('a merge that %s fails alone', async (_, trouble, failure) => {
  const reconcilers = await load({ 'longest.mjs': longest(trouble) });
  expect(await merged(reconcilers, 'longest', 'tea', 'trouble')).toBe(`(${failure})`);
  expect(await merged(reconcilers, 'longest', 'tea', 'water')).toBe('water');
});

it.each([
  ['never ends', 'for (;;);', 'timed_out', 1_000],
  ['ends its process', 'process.exit()', 'died', 10_000],
  // One large allocation, which in a worker thread would abort the whole process despite a heap limit.
  ['takes all memory', 'return new Array(2 ** 24).fill(0.5)', 'died', 30_000],
])(
  'after a merge that %s, its module is restarted and other modules keep working',
  async (_, trouble, failure, mergeMs) => {
    const reconcilers = await load({ 'bad.mjs': longest(trouble), 'good.mjs': longest() }, { mergeMs });
    const [bad, waiting, good] = await Promise.all([
      merged(reconcilers, 'bad', 'trouble'),
      merged(reconcilers, 'bad', 'tea'),
      merged(reconcilers, 'good', 'trouble', 'tea'),
    ]);
    expect(bad).toBe(`(${failure})`);
    expect(waiting).toBe('(busy)');
    expect(good).toBe('trouble');
    expect(await merged(reconcilers, 'bad', 'tea')).toBe('(busy)');
    await vi.waitFor(async () => expect(await merged(reconcilers, 'bad', 'tea')).toBe('tea'), 20_000);
  },
);

it('merges beyond the queue limit return busy at once', async () => {
  const reconcilers = await load({ 'longest.mjs': longest() }, { mergeMs: 10_000 });
  const pending = Array.from({ length: WAITING_MAX + 10 }, () => merged(reconcilers, 'longest', 'tea'));
  const results = await Promise.all(pending);
  expect(results.filter((result) => result === '(busy)')).toHaveLength(10);
  expect(results.filter((result) => result === 'tea')).toHaveLength(WAITING_MAX);
});

it.each([
  ['for (;;);', { loadCpuMs: 500 }, /more than 0.5 s of CPU time: an endless loop/],
  ['await new Promise(() => {});', { loadMs: 500 }, /not loaded after 0.5 s: it waits for something/],
])('a module that never finishes loading is refused: %s', async (source, limits, why) => {
  const reconcilers = await load({ 'stuck.mjs': source }, limits);
  expect(reconcilers.refused).toEqual([{ name: 'stuck', why: expect.stringMatching(why) }]);
});

it('the CPU time for loading counts neither time without a core nor later merges', async () => {
  const withoutCore = 'Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 3_500);';
  const useUpLimit = 'while (process.cpuUsage().user + process.cpuUsage().system < 3_500_000);';
  const limits = { loadCpuMs: 3_000, mergeMs: 120_000 };
  const reconcilers = await load({ 'slow.mjs': withoutCore + longest(useUpLimit) }, limits);
  expect(reconcilers.refused).toEqual([]);
  expect(await merged(reconcilers, 'slow', 'trouble', 'tea')).toBe('trouble');
});

it.each([
  ['ends', ''],
  // A process in an endless merge cannot receive a message.
  [
    'is killed during a merge',
    "reconcilers.merge('loud', [{ value, contentType: '' }], {}); setTimeout(kill, 100);",
  ],
])('modules print nothing to stdout, and exit when their parent process %s', (_, more) => {
  const directory = mkdtempSync(join(tmpdir(), 'circlet-reconcilers-'));
  const loud = `console.log('loud'); setInterval(() => 1, 1000); ${longest('for (;;);')}`;
  writeFileSync(join(directory, 'loud.mjs'), loud);
  const source = `
    const { Reconcilers } = await import(${JSON.stringify(join(import.meta.dirname, 'reconcilers.ts'))});
    const reconcilers = await Reconcilers.load(${JSON.stringify(directory)}, ${JSON.stringify({ ...LIMITS, mergeMs: 60_000 })});
    const value = Buffer.from('trouble');
    const kill = () => process.kill(process.pid, 'SIGKILL');
    console.log(reconcilers.names.join());
    ${more}`;
  // This returns only when every process that holds the stderr pipe has exited, including the module's.
  const { stdout, stderr, error } = spawnSync(process.execPath, ['--input-type=module', '--eval', source], {
    encoding: 'utf8',
    timeout: 30_000,
  });
  expect({ stdout, stderr, error }).toEqual({ stdout: 'loud\n', stderr: 'loud\n', error: undefined });
  rmSync(directory, { recursive: true });
});
