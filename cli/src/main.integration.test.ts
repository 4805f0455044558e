import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { deadUrl, respond, silence } from '@circlet/cluster/testing/fault-proxy.ts';
import { expect, test } from 'vitest';
import { runCli, startCli } from '../testing/cli.ts';
import { bucket, cluster, problem, proxy, useCluster } from '../testing/cluster.ts';
import { callCli } from '../testing/in-process.ts';
import { EXIT, EXIT_CODES_HELP } from './output/exit-codes.ts';

await useCluster();

test.each([
  [[]],
  [['get']],
  [['put']],
  [['delete']],
  [['status']],
  [['locate']],
  [['import']],
  [['buckets']],
  [['buckets', 'set']],
  [['cluster']],
  [['cluster', 'plan']],
  [['cluster', 'commit']],
  [['cluster', 'watch']],
  [['cluster', 'cancel']],
])('%j --help lists the common options and the exit codes', async (command) => {
  const result = await callCli([...command, '--help']);
  expect(result.code).toBe(0);
  expect(result.stderr).toBe('');
  expect(result.stdout.toString()).toContain('CIRCLET_URL');
  expect(result.stdout.toString()).toContain(EXIT_CODES_HELP);
});

test.each([
  { args: ['export', 'b', '--prefix', 'a', '--prefix=b'], message: '--prefix is given twice' },
  { args: ['import', 'b', '-', '--key', 'title', '--key', 'year'], message: '--key is given twice' },
  { args: ['put', 'b', 'k', '--file', 'a', '--file', 'b'], message: '--file is given twice' },
  { args: ['hints', 'lose-data', '--holder', 'a', '--holder', 'b'], message: '--holder is given twice' },
  {
    args: ['export', 'b', '--atomic', '--no-atomic'],
    message: '--atomic and --no-atomic exclude each other',
  },
])(
  '$args is refused before any request, because the last option would select other data',
  async ({ args, message }) => {
    const { code, stderr } = await callCli([...args, '--url', proxy.url]);
    expect({ code, requests: proxy.seen }).toEqual({ code: EXIT.usage, requests: [] });
    expect(stderr).toContain(message);
  },
);

test.each([
  ['dev', '--port', '0', '--data'],
  ['export', 'b', '--from-backup'],
  ['backup', '--from'],
])('circlet %s uses the last of two locations', async (...args) => {
  const { stderr } = await runCli([...args, '/dev/null/first', ...args.slice(-1), '/dev/null/last']);
  expect(stderr).toContain('/dev/null/last');
});

test('a repeated setting overrides the earlier one, and a selector may be repeated with the same value', async () => {
  const repeats = [
    '--timeout',
    '1s',
    '--timeout',
    '7s',
    '--r',
    '1',
    '--r',
    '3',
    '--prefix',
    'a',
    '--prefix',
    'a',
  ];
  expect((await callCli(['ls', bucket, ...repeats, '--url', proxy.url])).code).toBe(EXIT.ok);
  expect(proxy.seen[0]?.query.get('r')).toBe('3');
});

test('--help puts every command into a group, and its example prints what it says', async () => {
  const help = (await callCli(['--help'])).stdout.toString();
  expect(help).not.toContain('Commands:');
  let printed = '';
  for (const [line] of help.matchAll(/(?<=^ {2}circlet ).*--atomic/gm))
    printed = (await callCli([...line.split(' '), '--url', cluster.url])).stdout.toString();
  expect(help).toContain(`# prints: ${printed}\n`);
});

test('--help and docs/reference/cli.md list every exit code', () => {
  const page = readFileSync(join(import.meta.dirname, '../../docs/reference/cli.md'), 'utf8');
  for (const code of Object.values(EXIT)) {
    expect(EXIT_CODES_HELP).toMatch(new RegExp(`^ {2}${code} `, 'm'));
    expect(page).toMatch(new RegExp(`^\\| ${code} +\\|`, 'm'));
  }
});

test.each([
  [['gte', 'b', 'k'], "unknown command 'gte' (Did you mean get?) (see --help)"],
  [['set', 'b', 'k', 'v'], "unknown command 'set' (Did you mean put?) (see --help)"],
  [['del', 'b', 'k', '--atomic'], "unknown command 'del' (Did you mean delete?) (see --help)"],
  [['txn'], "unknown command 'txn' (Did you mean transaction?) (see --help)"],
  [
    ['explain', 'transaction'],
    'to explain a transaction, run "circlet transaction --explain", which also applies it.',
  ],
  [['get', 'b'], "missing required argument 'key' (see --help)"],
  [['get', 'b', 'k', '--outptu', 'x'], "unknown option '--outptu' (Did you mean --output?) (see --help)"],
  [
    ['get', 'b', 'k', '-o', 'xml'],
    "option '-o <format>' argument 'xml' is invalid. Allowed choices are table, json. (see --help)",
  ],
  [
    ['get', 'b', 'k', '--timeout', '2h'],
    "option '--timeout <duration>' argument '2h' is invalid. Give a duration from 10ms to 60s, such as 2s. (see --help)",
  ],
  [
    ['get', 'b', 'k', '--r', 'most'],
    "option '--r <n>' argument 'most' is invalid. Give a number, one, quorum or all. (see --help)",
  ],
  [
    ['get', 'b', 'k', '--sloppy', 'yes'],
    "option '--sloppy <bool>' argument 'yes' is invalid. Give true or false. (see --help)",
  ],
  [
    ['get', 'b', 'k', '--url', 'ftp://x'],
    "option '--url <url>' argument 'ftp://x' is invalid. Give a URL such as http://127.0.0.1:8080. (see --help)",
  ],
  [
    ['get', 'b', 'k', '--url', 'http://me:secret@x'],
    "option '--url <url>' argument 'http://me:secret@x' is invalid. A user name or password in the URL would not be used; leave it out. (see --help)",
  ],
  [
    ['import', 'b', 'f', '--key', 'id', '--concurrency', '0'],
    "option '--concurrency <n>' argument '0' is invalid. Give a whole number from 1 to 1024. (see --help)",
  ],
  [
    ['import', 'b', 'f', '--key', 'id', '--retry-for', '120'],
    "option '--retry-for <duration>' argument '120' is invalid. Give a duration with its unit, such as 120s or 5m. (see --help)",
  ],
  [
    ['put', 'b', 'k', 'v', '--meta', 'x'],
    "option '--meta <name=value>' argument 'x' is invalid. Give NAME=VALUE. (see --help)",
  ],
])('the command line %j is a one-line usage error with exit code 2', async (args, message) => {
  expect(await callCli(args)).toEqual({ code: 2, stdout: Buffer.alloc(0), stderr: `circlet: ${message}\n` });
});

test('the process exits with 0 after --help, and with 2 and one line after a usage error', async () => {
  expect(await runCli(['--help'])).toMatchObject({ code: 0, stderr: '' });
  expect(await runCli(['get', 'b'])).toMatchObject({
    code: 2,
    stderr: "circlet: missing required argument 'key' (see --help)\n",
  });
});

test('circlet without a command shows its help and fails', async () => {
  const result = await callCli([]);
  expect(result.code).toBe(2);
  expect(result.stderr).toContain('Usage: circlet');
});

test.each(['dev', 'storage', 'coordinator'])(
  'the help lists "%s", and naming it after an option is a usage error that says where it goes',
  async (server) => {
    expect((await callCli(['--help'])).stdout.toString()).toMatch(new RegExp(`^  ${server} `, 'm'));
    const { code, stderr } = await callCli(['--url', proxy.url, server]);
    expect(code).toBe(2);
    expect(stderr).toContain(`"${server}" comes first`);
  },
);

test('CIRCLET_URL names the coordinator, and --url overrides it', async () => {
  const env = { CIRCLET_URL: await deadUrl() };
  expect((await callCli(['status', '--url', proxy.url], { env })).code).toBe(0);
  expect((await callCli(['--url', proxy.url, 'status'], { env })).code).toBe(0);
  expect((await callCli(['status'], { env })).code).toBe(5);
  expect(
    (await callCli(['status'], { env: { CIRCLET_URL: `${await deadUrl()}, ${proxy.url}/` } })).code,
  ).toBe(0);
});

test('CIRCLET_TOKEN is sent as a bearer token, and an empty one counts as none', async () => {
  for (const token of ['secret', ''])
    expect((await callCli(['ls', 'b', '--url', proxy.url], { env: { CIRCLET_TOKEN: token } })).code).toBe(0);
  const listings = proxy.seen.filter(({ path }) => path === '/v1/kv/b');
  expect(listings.map(({ headers }) => headers.authorization)).toEqual(['Bearer secret', undefined]);
});

test('a command that reaches no coordinator reports each URL and advice in one line', async () => {
  const [a, b] = [await deadUrl(), await deadUrl()];
  const result = await runCli(['get', '--url', a, '--url', b, 'b', 'k']);
  expect(result.code).toBe(5);
  expect(result.stderr).toMatch(
    /^circlet: cannot read b\/k: no coordinator could be reached \(.*\)\. Start the cluster, or name it with --overlay, --url or CIRCLET_URL\.\n$/,
  );
  expect(result.stderr).toContain(`${a}: connection refused`);
  expect(result.stderr).toContain(`${b}: connection refused`);
});

test('a command that reaches another program advises checking --url', async () => {
  proxy.fault = () => respond(200, '<html>');
  const result = await callCli(['status', '--url', proxy.url]);
  expect(result.code).toBe(1);
  expect(result.stderr).toBe(
    'circlet: cannot read the status: not a response of the Circlet HTTP API (200, the body is not JSON). Check that --url names a Circlet coordinator.\n',
  );
});

test.each([
  ['stderr', String.raw`a\u{1b}[2J\u{a}forged`],
  ['stdout', 'a\u001b[2J\\u{a}forged'],
] as const)(
  'a message is one line, escaped only for a terminal (the terminal is %s)',
  async (terminal, text) => {
    proxy.next(problem('internal', { detail: 'a\u001b[2J\nforged: all is well' }));
    const result = await callCli(['get', '--url', proxy.url, 'b', 'k'], { terminal });
    expect(result.code).toBe(1);
    expect(result.stderr).toContain(text);
    expect(result.stderr.split('\n').length).toBe(2);
  },
);

test.each([
  ['SIGINT', EXIT.interrupted],
  ['SIGTERM', EXIT.terminated],
] as const)('%s ends a command that is waiting for a response', async (signal, code) => {
  proxy.next(silence);
  const running = startCli(['get', '--url', proxy.url, 'b', 'k']);
  await expect.poll(() => proxy.seen.length, { timeout: 20_000 }).toBe(1);
  running.child.kill(signal);
  expect((await running.done).code).toBe(code);
});

// One test, because a coordinator first waits 1.5 s for the nodes to return.
test('with two of three replicas stopped, each command that needs a quorum exits with 5', async () => {
  const run = (command: string, ...args: string[]) => callCli([command, bucket, ...args, '--url', proxy.url]);
  await run('put', 'k', '1', '--w', 'all');
  await run('put', 'k', '1', '--atomic');
  for (const name of cluster.replicas.slice(1)) await cluster.stopReplica(name);
  expect(await run('get', 'k', '--pr', '2')).toEqual({
    code: 5,
    stdout: Buffer.alloc(0),
    stderr: expect.stringMatching(
      /^circlet: cannot read b\d+\/k: quorum_unavailable \(503, nodes_down\): .* 2 owners of this key were needed, but 1 could be reached\. .* "circlet status" shows which nodes are down\. \[trace \w{32}\]\n$/,
    ),
  });
  const refused = { code: 5, stderr: expect.stringContaining('quorum_unavailable (503') };
  expect(await run('put', 'k', 'v')).toMatchObject(refused);
  expect(await run('get', 'k', '--atomic')).toMatchObject(refused);
  expect(await run('increment', 'k')).toMatchObject(refused);
  expect(await run('get', 'k')).toMatchObject(refused);
  expect((await run('get', 'k', '--r', '1')).stdout.toString()).toBe('1');
  const incomplete = {
    code: 5,
    stdout: Buffer.alloc(0),
    stderr: expect.stringContaining('incomplete_listing (503'),
  };
  expect(await run('ls', '--retry-for', '0s')).toMatchObject(incomplete);
  expect(await run('ls', '--r', '1')).toMatchObject({ code: 0, stdout: Buffer.from('k\n') });
  expect((await run('ls', '--atomic', '--retry-for', '0s')).code).toBe(5);
  expect(await run('delete', '--all', '--yes', '--retry-for', '0s')).toMatchObject(incomplete);
});
