import { spawnSync } from 'node:child_process';
import { mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { afterEach, expect, it } from 'vitest';

/**
 * Lint rules enforce design principles 1 and 2. These tests violate each rule in the folders that it covers,
 * and expect a lint error.
 */
const ROOT = join(import.meta.dirname, '../..');
let written: string[] = [];

afterEach(() => {
  for (const file of written) rmSync(file, { force: true });
  written = [];
});

function lint(file: string, source: string): string {
  const path = join(ROOT, file);
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, source);
  written.push(path);
  const { stdout, stderr } = spawnSync('oxlint', ['--deny-warnings', file], { cwd: ROOT, encoding: 'utf8' });
  return stdout + stderr;
}

const PURE = [
  'shared/src/lint-probe.ts',
  'storage/src/core/lint-probe.ts',
  'coordinator/src/core/lint-probe.ts',
];
const BANNED = [
  ['a clock', 'export const x = Date.now();', 'Date'],
  ['another clock', 'export const x = performance.now();', 'performance'],
  ['a timer', 'setTimeout(() => undefined, 1);', 'setTimeout'],
  ['randomness', 'export const x = Math.random();', 'Math.random'],
  ['cryptographic randomness', 'export const x = crypto.randomUUID();', 'crypto'],
  ['the environment', 'export const x = process.env;', 'process'],
  ['output', 'console.log(1);', 'console'],
  ['a promise', 'export const x = Promise.resolve(1);', 'Promise'],
  ['date formatting', 'export const x = new Intl.DateTimeFormat().format();', 'Intl'],
  ['a timeout signal', 'export const x = AbortSignal.timeout(5);', 'AbortSignal'],
  ['a message channel', 'export const x = new MessageChannel();', 'MessageChannel'],
  ['a socket', "export const x = new WebSocket('ws://x');", 'WebSocket'],
  ['atomics', 'export const x = Atomics;', 'Atomics'],
  ['hardware information', 'export const x = navigator.hardwareConcurrency;', 'navigator'],
  ['weak references', 'export const x = new WeakRef({});', 'WeakRef'],
  ['destructured randomness', 'export const { random } = Math;', 'Math.random'],
  ['asynchrony', 'export async function x() {}', 'async'],
  ['a Node module', "import { x } from 'node:fs';\nexport const y = x;", 'node:fs'],
  ['a package', "import { Hono } from 'hono';\nexport const y = Hono;", 'hono'],
  ['I/O', "import { x } from './io/nats-transport.ts';\nexport const y = x;", 'io/'],
] as const;

for (const file of PURE) {
  it.each(BANNED)(`design principle 1: ${dirname(file)} may not use %s`, (_, source, named) => {
    const report = lint(file, source);
    expect(report).toMatch(/restricted|not allowed/);
    expect(report).toContain(named);
  });
}

it.each([
  ['storage/src/core/lint-probe.ts', '@circlet/coordinator/core/request/quorum.ts'],
  ['storage/src/lint-probe.ts', '@circlet/coordinator/pod.ts'],
  ['coordinator/src/lint-probe.ts', '@circlet/storage/pod.ts'],
  ['coordinator/src/core/lint-probe.ts', '../http/app.ts'],
  ['storage/src/core/lint-probe.ts', '../sqlite/sqlite-store.ts'],
  ['shared/src/lint-probe.ts', '@circlet/otel/log.ts'],
  ['otel/src/lint-probe.ts', '@circlet/shared/host/machine.ts'],
  ['shared/src/api/lint-probe.ts', '@circlet/coordinator/pod.ts'],
  ['coordinator/src/core/lint-probe.ts', '@circlet/shared/api/codes.ts'],
  ['client/src/lint-probe.ts', '@circlet/shared/ring/key.ts'],
  ['cli/src/lint-probe.ts', '@circlet/coordinator/pod.ts'],
  ['shared/src/lint-probe.ts', './api/codes.ts'],
  ['console/src/lint-probe.tsx', '@circlet/coordinator/pod.ts'],
  ['cli/src/lint-probe.ts', '@circlet/storage/pod.ts'],
  ['coordinator/src/reconcile/lint-probe.ts', '@circlet/otel/log.ts'],
  ['coordinator/src/core/lint-probe.ts', '../reconcile/reconcilers.ts'],
  ['simulator/src/lint-probe.ts', '@circlet/cluster/start.ts'],
  ['shared/src/lint-probe.ts', '../../storage/src/pod.ts'],
  ['shared/src/io/lint-probe.ts', '../../../storage/src/pod.ts'],
  ['shared/src/io/lint-probe.ts', '@circlet/storage/pod.ts'],
  ['otel/src/lint-probe.ts', '../../shared/src/host/machine.ts'],
  ['coordinator/src/lint-probe.ts', '../../cluster/src/start.ts'],
  ['storage/src/lint-probe.ts', '../../shared/src/host/machine.ts'],
  ['storage/src/sqlite/lint-probe.ts', '../pod.ts'],
  ['storage/src/lint-probe.ts', 'node:sqlite'],
  ['storage/src/engines/durable/lint-probe.ts', '../../sqlite/errors.ts'],
  ['cli/src/backups/offline/lint-probe.ts', '@circlet/storage/sqlite/errors.ts'],
  ['cluster/src/lint-probe.ts', '@circlet/storage/sqlite/store-file.ts'],
  ['coordinator/src/http/lint-probe.ts', '../pod.ts'],
  ['coordinator/src/http/lint-probe.ts', 'node:zlib'],
  ['coordinator/src/lint-probe.ts', 'node:fs'],
  ['cluster/src/lint-probe.ts', '@circlet/storage/core/node.ts'],
  ['storage/src/core/lint-probe.ts', '../../testing/one-key.ts'],
  ['storage/src/lint-probe.ts', '@circlet/shared/testing/messages.ts'],
  ['coordinator/src/service/lint-probe.ts', '../http/reply.ts'],
  ['coordinator/src/auth/lint-probe.ts', '../http/reply.ts'],
  ['coordinator/src/node/lint-probe.ts', '../http/reply.ts'],
  ['coordinator/src/http/lint-probe.ts', '../server/node-exchange.ts'],
  ['coordinator/src/lint-probe.ts', './server/node-exchange.ts'],
  ['storage/src/core/lint-probe.ts', './../sqlite/sqlite-store.ts'],
  ['shared/src/lint-probe.ts', '../../tools/bench/main.ts'],
  ['shared/src/lint-probe.ts', './ring/../../../storage/src/pod.ts'],
])('design principle 2: %s may not import %s', (file, target) => {
  expect(lint(file, `import { x } from '${target}';\nexport const y = x;\n`)).toContain(
    'no-restricted-imports',
  );
});

it('the linter accepts clean code in the deterministic folders', () => {
  for (const file of PURE) expect(lint(file, 'export const x = 1;\n')).toContain('0 warnings and 0 errors');
});
