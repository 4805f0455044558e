import { spawn } from 'node:child_process';
import { hash, randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { startLocalCluster } from '@circlet/cluster/testing/local-cluster.ts';
import { atExit } from '@circlet/shared/testing/at-exit.ts';

/**
 * `npm run schemathesis`: generates requests from /openapi.json, sends them to a local cluster, and checks the
 * responses against the document. Arguments go to `schemathesis run`. It exits with 1 if a check fails, and with
 * 2 if Schemathesis could not be installed or run.
 */
const VENV = join(import.meta.dirname, '../../.tools/schemathesis');
const PYTHON = join(VENV, 'bin/python');
const here = (file: string) => join(import.meta.dirname, file);

/** Schemathesis keeps its caches in the working directory. */
const folder = mkdtempSync(join(tmpdir(), 'circlet-schemathesis-'));
atExit(() => rmSync(folder, { recursive: true }));

try {
  await install();
  process.exitCode = await check();
} catch (error) {
  process.stderr.write(`NOT CHECKED: ${error instanceof Error ? error.message : String(error)}\n`);
  process.exitCode = 2;
}

/** pip asks PyPI only for what the environment lacks. */
async function install(): Promise<void> {
  if ((await run('python3', ['-m', 'venv', VENV])) !== 0)
    throw new Error(`python3 could not create ${VENV} (on Debian, install python3-venv)`);
  const flags = ['--quiet', '--disable-pip-version-check', '--no-deps', '--only-binary=:all:'];
  if ((await run(PYTHON, ['-m', 'pip', 'install', ...flags, '-r', here('requirements.txt')])) !== 0)
    throw new Error('pip could not install Schemathesis');
}

/** Returns the exit code. */
async function check(): Promise<0 | 1> {
  // With an access file, Schemathesis can also check that protected routes refuse a request without a token.
  const token = randomUUID();
  const grants = [{ buckets: ['*'], may: ['read', 'write', 'list', 'admin'] }];
  const accessFile = join(folder, 'access.json');
  writeFileSync(
    accessFile,
    JSON.stringify({ tokens: [{ name: 'all', sha256: hash('sha256', token), grants }] }),
  );
  const cluster = await startLocalCluster({
    envOfRole: { storage: {}, coordinator: { CIRCLET_ACCESS_FILE: accessFile } },
  });
  try {
    const pods = cluster.pids().length;
    const status = await run(join(VENV, 'bin/schemathesis'), [
      `--config-file=${here('schemathesis.toml')}`,
      'run',
      `${cluster.urls[0]}/openapi.json`,
      `--header=Authorization: Bearer ${token}`,
      ...process.argv.slice(2),
    ]);
    if (status !== 0 && status !== 1) throw new Error(`Schemathesis ended with ${status ?? 'a signal'}`);
    if (cluster.pids().length === pods) return status;
    process.stderr.write('FAILED: a process of the cluster ended during the run\n');
    return 1;
  } finally {
    await cluster.down();
  }
}

async function run(command: string, args: readonly string[]): Promise<number | null> {
  // Python would send even loopback requests through a configured proxy.
  const { no_proxy = process.env['NO_PROXY'] ?? '' } = process.env;
  const env = { ...process.env, no_proxy: `127.0.0.1,${no_proxy}`, SCHEMATHESIS_HOOKS: here('hooks.py') };
  const child = spawn(command, args, { cwd: folder, env, stdio: 'inherit' });
  const [status] = await once(child, 'close').finally(atExit(() => child.kill('SIGKILL')));
  return status as number | null;
}
