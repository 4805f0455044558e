import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { must } from '@circlet/shared/assert.ts';
import type { LocalCluster } from './local-cluster.ts';

const run = promisify(execFile);
const CLI = join(import.meta.dirname, '../../cli/bin/circlet.mjs');

/** Runs the CLI against the cluster and parses its JSON output. Rejects if the command fails. */
export async function circlet<T>(cluster: LocalCluster, ...args: readonly string[]): Promise<T> {
  return JSON.parse(await circletOutput(cluster, ...args, '-o', 'json')) as T;
}

/** Runs the CLI against the cluster and returns its standard output. */
export async function circletOutput({ layout }: LocalCluster, ...args: readonly string[]): Promise<string> {
  const { port, adminPort } = must(layout.coordinators[0], 'the cluster has a coordinator');
  const env = { CIRCLET_URL: `http://127.0.0.1:${port}`, CIRCLET_ADMIN: `http://127.0.0.1:${adminPort}` };
  const { stdout } = await run(process.execPath, [CLI, ...args], { env });
  return stdout;
}
