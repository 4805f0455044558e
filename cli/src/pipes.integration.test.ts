import { execFile, execFileSync } from 'node:child_process';
import { closeSync, openSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { connect } from '@circlet/client/index.ts';
import { edit } from '@circlet/cluster/testing/fault-proxy.ts';
import { temporaryFolder } from '@circlet/shared/testing/temporary-folder.ts';
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { type CliResult, jsonOf, runCli, startCli } from '../testing/cli.ts';
import { bucket, cluster, problem, proxy, stored, texts, useCluster } from '../testing/cluster.ts';
import { callCli } from '../testing/in-process.ts';
import { fitToRows } from './changes/watch.ts';
import { printable, printableJson } from './output/human.ts';
import { nameFault } from './support/name-checks.ts';
import { shellWord } from './output/shell.ts';

await useCluster();

const PIECES = [
  ...Array.from('\\\t\n\r -\'"$`!*=%+\u001b\u007f\u009b\u202e\u200d\u2028\ufeff\u{e0041}é東א😀7'),
  '--',
  '--all',
  '--url',
  '-o',
  '-0',
  String.raw`\u{a}`,
];
const anyKey = fc
  .string({
    unit: fc.oneof(
      { arbitrary: fc.constantFrom(...PIECES), weight: 3 },
      fc.string({ unit: 'binary', minLength: 1, maxLength: 1 }),
    ),
    maxLength: 5,
  })
  .filter((key) => nameFault('key', key) === undefined);

const circlet = async (args: readonly string[], terminal?: 'stdout' | 'stderr'): Promise<CliResult> =>
  await callCli(args, { env: { CIRCLET_URL: proxy.url, NO_COLOR: '1' }, ...(terminal && { terminal }) });

async function put(key: string, value: Uint8Array | string, name = bucket): Promise<void> {
  await connect({ url: cluster.url }).raw.put(name, key, value, { w: 'all' });
}

const split = ({ stdout }: CliResult, end: string): string[] => stdout.toString().split(end).slice(0, -1);

/** Runs a script in which `circlet` is the real command. */
async function bash(script: string): Promise<{ code: unknown; stdout: string; stderr: string }> {
  const launcher = join(import.meta.dirname, '..', 'bin', 'circlet.mjs');
  const start = `CIRCLET=(${shellWord(process.execPath)} ${shellWord(launcher)}); circlet() { "\${CIRCLET[@]}" "$@"; }`;
  const env = { PATH: process.env['PATH'], CIRCLET_URL: proxy.url };
  return await new Promise((resolve) => {
    execFile(
      'bash',
      ['--norc', '-o', 'pipefail', '-c', `${start}; ${script}`],
      { env },
      (error, stdout, stderr) => resolve({ code: error?.code ?? 0, stdout, stderr }),
    );
  });
}

test('get and delete accept every key that ls prints, and ls never prints one key as two', async () => {
  let runs = 0;
  const property = fc.property(fc.uniqueArray(anyKey, { minLength: 1, maxLength: 5 }), async (keys) => {
    const name = `-${bucket} ${runs++}`;
    await Promise.all(keys.map(async (key) => await put(key, key, name)));
    const sorted = keys.toSorted((a, b) => Buffer.from(a).compare(Buffer.from(b)));
    const oneLine = sorted.filter((key) => !/[\n\r]/.test(key));
    const lines = await circlet(['ls', '--', name]);
    expect(lines.code).toEqual(oneLine.length < keys.length ? 1 : 0);
    expect(split(lines, '\n')).toEqual(oneLine);
    const all = await circlet(['ls', '-0', '--', name]);
    expect(all.code).toBe(0);
    expect(split(all, '\0')).toEqual(sorted);
    for (const key of split(all, '\0')) {
      expect((await circlet(['get', '--', name, key])).stdout.toString()).toBe(key);
      expect((await circlet(['delete', '--', name, key])).code).toBe(0);
    }
    expect((await stored(name)).size).toBe(0);
  });
  await fc.assert(property, { numRuns: 8 });
});

test('a shell reads every suggested word as the text that it stands for, and a terminal shows it unchanged', async () => {
  const property = fc.property(fc.array(anyKey, { minLength: 300, maxLength: 300 }), (keys) => {
    const words = keys.map(shellWord).join(' ');
    expect(printable(words)).toBe(words);
    const read = execFileSync('bash', ['--norc', '-c', String.raw`printf '%s\0' ${words}`], {
      encoding: 'utf8',
    });
    expect(read.split('\0').slice(0, -1)).toEqual(keys);
  });
  await fc.assert(property, { numRuns: 2, endOnFailure: true });
});

test('JSON for a terminal has the same meaning and no character that a terminal acts on', async () => {
  await fc.assert(
    fc.property(anyKey, (key) => {
      const json = printableJson(JSON.stringify(key));
      expect(JSON.parse(json)).toEqual(key);
      expect(printable(json)).toEqual(json);
    }),
  );
});

test('ls -0 feeds xargs, and get feeds put, in a real shell', async () => {
  const [key, value] = ['-a\\b\n\tc \u202e東', Buffer.from([0, 0xff, 0x1b, 0x0d, 0x0a])];
  await put(key, value);
  const result = await bash(
    `circlet ls -0 ${bucket} | xargs -0 -n 1 "\${CIRCLET[@]}" get -- ${bucket} | circlet put ${bucket} copy -`,
  );
  expect(result).toEqual({ code: 0, stdout: '', stderr: '' });
  expect((await stored()).get('copy')).toEqual([value]);
});

test('ls says how many keys with a line break it left out, and names the option that lists them', async () => {
  for (const key of ['a\nb', 'c\r', 'd']) await put(key, '');
  expect(await circlet(['ls', bucket])).toEqual({
    code: 1,
    stdout: Buffer.from('d\n'),
    stderr:
      'circlet: the listing leaves out 2 keys with a line break. Use --null (-0) or -o json to list all keys.\n',
  });
  expect((await circlet(['ls', bucket, '-0', '-o', 'json'])).code).toBe(2);
});

test('ls lists a range, in reverse, up to a limit, and with folders among the keys', async () => {
  for (const key of ['a', 'b/1', 'b/2', 'c', 'd']) await put(key, '');
  const ls = async (...args: string[]) => await circlet(['ls', bucket, ...args]);
  expect(split(await ls('--start', 'b/2', '--end', 'd'), '\n')).toEqual(['b/2', 'c']);
  expect(split(await ls('--reverse', '--delimiter', '/', '--end', 'd'), '\n')).toEqual(['c', 'b/', 'a']);
  expect(jsonOf(await ls('--delimiter', '/', '--limit', '2', '-o', 'json'))).toEqual({
    bucket,
    keys: ['a'],
    prefixes: ['b/'],
    complete: true,
  });
  expect(await ls('--reverse', '--start', 'd', '--end', 'a')).toMatchObject({
    code: 2,
    stderr: expect.stringContaining('start must not come after end'),
  });
});

test('ls, get and tables escape text if stdout is a terminal, whatever stderr is', async () => {
  const text = 'a\u001b\u009b\u202e';
  const escaped = String.raw`a\u{1b}\u{9b}\u{202e}`;
  await put(text, `${text}\t👩‍👧\r\n`);
  await circlet(['buckets', 'set', text, 'r=1']);
  for (const [terminal, shown] of [
    ['stdout', escaped],
    ['stderr', text],
  ] as const) {
    const output = async (...args: string[]) => (await circlet(args, terminal)).stdout.toString();
    expect(await output('ls', bucket)).toBe(`${shown}\n`);
    expect(await output('get', bucket, text)).toBe(`${shown}\t👩‍👧\r\n`);
    expect(await output('buckets')).toContain(`\n${shown}  `);
  }
  const json = await circlet(['ls', bucket, '-o', 'json'], 'stdout');
  expect(json.stdout.toString()).toContain(String.raw`"a\u001b\u009b\u202e"`);
});

test('the command that get suggests for siblings runs as it is shown, on the same cluster', async () => {
  const key = "-it's\n\u001b";
  for (const value of ['one', 'two']) await put(key, value);
  const { stderr } = await callCli(['get', '--url', cluster.url, '--', bucket, key], { terminal: 'stderr' });
  const suggested = /replace them all: +(.*)/.exec(stderr)?.[1] ?? '';
  expect(await bash(suggested)).toMatchObject({ code: 0 });
  expect(await texts(key)).toEqual(['VALUE']);
  expect(proxy.seen).toEqual([]);
});

test('put takes the ETag that get prints, with or without its quotes', async () => {
  await put('k', 'first');
  for (const quote of ['"', '']) {
    const read = jsonOf(await circlet(['get', bucket, 'k', '-o', 'json'])) as {
      context: string;
      siblings: { etag: string }[];
    };
    const etag = read.siblings[0]?.etag.replaceAll('"', quote) ?? '';
    expect(
      (await circlet(['put', bucket, 'k', `<${quote}>`, '--context', read.context, '--if-match', etag])).code,
    ).toBe(0);
    expect(await texts('k')).toEqual([`<${quote}>`]);
  }
});

test('the idempotency key in the advice to repeat a write is quoted for a shell', async () => {
  proxy.next(problem('timeout', { outcome: 'unknown' }));
  const result = await circlet(['put', bucket, 'k', 'v', '--idempotency-key=-o$1;']);
  expect(result.stderr).toContain("--idempotency-key='-o$1;':");
});

const endless = edit<object>((page) => ({ ...page, keys: ['k'], cursor: 'YQ' }));

test('ls says that its listing is cut short when a later page fails', async () => {
  proxy.next(endless, problem('internal'));
  const result = await circlet(['ls', bucket, '--retry-for', '0s']);
  expect(result.code).toBe(1);
  expect(result.stdout.toString()).toBe('k\n');
  expect(result.stderr).toContain('the listing stopped after 1 key: cannot list');
});

test('ls stops listing when its reader has closed the pipe', async () => {
  proxy.fault = () => endless;
  const running = startCli(['ls', bucket, '--url', proxy.url]);
  running.child.stdout?.destroy();
  expect(await running.done).toMatchObject({ code: 0, stderr: '' });
});

test('a file that fills up fails get, on stdout and with --output, which keeps the earlier file', async () => {
  const folder = temporaryFolder();
  const [redirected, output] = [join(folder, 'redirected'), join(folder, 'output')];
  writeFileSync(output, 'earlier');
  await put('k', Buffer.alloc(10_000));
  const get = `circlet get ${bucket} k`;
  const result = await bash(
    `ulimit -f 1; ${get} > ${redirected}; echo $?; ${get} --output ${output}; echo $?`,
  );
  expect(result.stdout).toBe('1\n1\n');
  expect(result.stderr).toBe(
    `circlet: cannot write to stdout: the file is too large.\ncirclet: cannot write ${output}: the file is too large.\n`,
  );
  expect(readFileSync(output, 'utf8')).toBe('earlier');
  expect(readdirSync(folder).toSorted()).toEqual(['output', 'redirected']);
});

test('a put that cannot print its result says that it was applied', async () => {
  const folder = temporaryFolder();
  writeFileSync(join(folder, 'out'), '');
  const stdout = openSync(join(folder, 'out'), 'r');
  const result = await runCli(['put', bucket, 'k', 'v', '-o', 'json', '--url', proxy.url], { stdout });
  closeSync(stdout);
  expect(result.code).toBe(1);
  expect(await texts('k')).toEqual(['v']);
  expect(result.stderr).toMatch(/cannot write to stdout: .* The cluster has made the change\.\n$/);
});

test('a table that is taller than the terminal counts the lines that it leaves out', () => {
  expect(fitToRows(['a', 'b', 'c'], 3)).toEqual(['a', 'b', 'c']);
  expect(fitToRows(['a', 'b', 'c', 'd'], 3)).toEqual(['a', 'b', '... and 2 more lines: "| cat" shows all']);
});
