import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { cpSync, existsSync, readdirSync } from 'node:fs';
import { delimiter, join } from 'node:path';
import { PINNED, platformPackage, PORTABLE } from '@circlet/shared/find-node';
import { temporaryFolder } from '@circlet/shared/testing/temporary-folder.ts';
import { beforeEach, expect, onTestFinished, test } from 'vitest';
import root from '../../package.json' with { type: 'json' };

const LAUNCHER = join(import.meta.dirname, '../../bin/circlet.mjs');
/** This Node, made to look like Node 20, which has no execve. The package's own test uses a real Node 20. */
const AS_NODE_20 = [
  '--import',
  `data:text/javascript,${encodeURIComponent(`
    Object.defineProperty(process, 'versions', { value: { ...process.versions, node: '20.11.0' } });
    Object.defineProperty(process, 'execPath', { value: '/old/node' });
    process.execve = undefined;`)}`,
];

let scratch: string;
beforeEach(() => {
  scratch = temporaryFolder();
});

function environment(more = {}) {
  const PATH = `${join(import.meta.dirname, '../testing/fake-npm')}${delimiter}${process.env['PATH']}`;
  return { ...process.env, PATH, CIRCLET_NODE: '', XDG_CACHE_HOME: join(scratch, 'cache'), ...more };
}

function launch(args: string[], env = {}, nodeArgs = AS_NODE_20) {
  return spawnSync(process.execPath, [...nodeArgs, LAUNCHER, ...args], {
    env: environment(env),
    encoding: 'utf8',
    cwd: scratch,
  });
}

test('the launcher installs the Node version that the repository pins', () => {
  expect(PINNED).toBe(root.devDependencies.node);
});

test('CIRCLET_NODE=none on an old Node ends with one line that names the version needed', () => {
  expect(launch(['no-such-command'], { CIRCLET_NODE: 'none' })).toMatchObject({
    status: 1,
    stdout: '',
    stderr: expect.stringMatching(
      /^circlet: needs Node\.js 24\.7 or newer, and this is 20\.11\.0\. [^\n]+\n$/,
    ),
  });
});

test('CIRCLET_NODE names the Node to use, and the exit code is that of the command', () => {
  const env = { CIRCLET_NODE: process.execPath };
  expect(launch(['--version'], env)).toMatchObject({ status: 0, stdout: `${root.version}\n` });
  expect(launch(['no-such-command'], env).status).toBe(2);
  expect(existsSync(join(scratch, 'cache'))).toBe(false);
});

test('a relaunched command keeps its environment on a Node whose execve would drop it', () => {
  const asNode22 = `
    Object.defineProperty(process, 'execPath', { value: '/old/node' });
    const { execve } = process;
    process.execve = (file, args, env = {}) => execve(file, args, env);`;
  const { stderr } = launch(
    ['status', '--url', 'http://127.0.0.1:1'],
    { CIRCLET_NODE: process.execPath, CIRCLET_TOKEN: 'two\nlines' },
    ['--import', `data:text/javascript,${encodeURIComponent(asNode22)}`],
  );
  expect(stderr).toContain('The token must be');
});

test('a CIRCLET_NODE that does not run is named in the error', () => {
  expect(launch(['--version'], { CIRCLET_NODE: '/no/such/node' })).toMatchObject({
    status: 1,
    stderr: expect.stringMatching(/^circlet: CIRCLET_NODE names "\/no\/such\/node", [^\n]+\n$/),
  });
});

test("a failed install of Node gives npm's reason and leaves nothing in the cache", () => {
  const { status, stderr } = launch(['no-such-command'], {
    NPM_SCRIPT: 'echo "npm error code ENOTFOUND" >&2; exit 1',
  });
  expect(status).toBe(1);
  expect(stderr).toMatch(/failed \(npm error code ENOTFOUND\).*CIRCLET_NODE/);
  expect(readdirSync(join(scratch, 'cache/circlet'))).toEqual([]);
});

test.runIf(process.platform === 'linux')(
  'without libatomic, the launcher installs a Node that does not need it',
  () => {
    // The Node of the tests needs the library, so the loader is asked for another, which is missing.
    const hide = `const { dlopen } = process; process.dlopen = (module, name) => dlopen(module, 'no-' + name);`;
    const nodeArgs = [...AS_NODE_20, '--import', `data:text/javascript,${encodeURIComponent(hide)}`];
    expect(launch(['no-such-command'], {}, nodeArgs).stderr).toContain(
      `${platformPackage()}@${PORTABLE[`linux-${process.arch}`]}`,
    );
  },
);

test('a cache that cannot be written is named, with the variable that moves it', () => {
  expect(launch(['no-such-command'], { XDG_CACHE_HOME: LAUNCHER }).stderr).toContain(
    `cannot write ${LAUNCHER}/circlet to install one (ENOTDIR). Set XDG_CACHE_HOME`,
  );
});

test('the launcher reports the newer Node when it installs it, and is silent afterwards', () => {
  const bin = `node_modules/${platformPackage()}/bin`;
  const env = { NPM_SCRIPT: `mkdir -p ${bin} && ln -s "${process.execPath}" ${bin}/node` };
  const args = ['no-such-command'];
  expect(launch(args, env)).toMatchObject({ stderr: expect.stringContaining(`using Node ${PINNED}`) });
  expect(launch(args, env).stderr).toMatch(/^circlet: unknown command [^\n]+\n$/);
});

test.each([
  ['--version', root.version],
  ['import --help', '--header-line'],
])('"circlet %s" in a checkout installs no Node', (args, text) => {
  expect(launch(args.split(' '))).toMatchObject({
    status: 0,
    stdout: expect.stringContaining(text),
    stderr: '',
  });
});

test.each([
  ['node_modules/circlet', [], /without its build.*npm pack/],
  ['node_modules/circlet', ['cli/src/main.ts'], /without its build.*npm pack/],
  ['clone', ['cli/src/main.ts'], /Run "npm ci"/],
])('the command in %s with the sources %j and nothing else says what is missing', (folder, sources, line) => {
  for (const file of ['bin/circlet.mjs', ...sources])
    cpSync(join(LAUNCHER, '../..', file), join(scratch, folder, file));
  const { status, stderr } = spawnSync(process.execPath, [join(scratch, folder, 'bin/circlet.mjs')], {
    encoding: 'utf8',
  });
  expect(status).toBe(1);
  expect(stderr.split('\n')).toEqual([expect.stringMatching(line), '']);
});

test.each([
  ['dev --help', '--memory'],
  ['help test-cluster', 'stopReplica'],
  ['help storage', '--backup-dir'],
  ['coordinator --help', '--admin-listen'],
])('"circlet %s" shows the options of that server', (args, option) => {
  expect(launch(args.split(' '), {}, [])).toMatchObject({
    status: 0,
    stdout: expect.stringContaining(option),
  });
});

test.each([
  ['SIGTERM', 0],
  ['SIGINT', 0],
  ['SIGKILL', null],
] as const)('%s to the launcher on an old Node stops the server that it started', async (signal, code) => {
  const args = [...AS_NODE_20, LAUNCHER, 'dev', '--port', '0', '--memory'];
  const launcher = spawn(process.execPath, args, { env: environment({ CIRCLET_NODE: process.execPath }) });
  onTestFinished(() => void launcher.kill());
  let printed = '';
  launcher.stdout.on('data', (chunk) => (printed += chunk));
  await expect.poll(() => printed, { timeout: 30_000 }).toContain('serving at');
  const [url] = /http:\S+/.exec(printed)!;
  launcher.kill(signal);
  // "close" waits for the server too: it holds the same pipes.
  expect((await once(launcher, 'close'))[0]).toBe(code);
  await expect(fetch(url)).rejects.toThrow('fetch failed');
});
