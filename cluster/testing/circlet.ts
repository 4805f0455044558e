import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { must } from '@circlet/shared/assert.ts';
import type { LocalCluster } from '../src/local-cluster.ts';

const run = promisify(execFile);
const CLI = join(import.meta.dirname, '../../cli/bin/circlet.mjs');

/** The JSON that the command line answers with, as an operator of this cluster gets it. Rejects when it fails. */
export async function circlet<T>(cluster: LocalCluster, ...args: readonly string[]): Promise<T> {
  return JSON.parse(await circletSays(cluster, ...args, '-o', 'json')) as T;
}

/** What it prints. */
export async function circletSays({ layout }: LocalCluster, ...args: readonly string[]): Promise<string> {
  const { port, adminPort } = must(layout.coordinators[0], 'there is one');
  const env = { CIRCLET_URL: `http://127.0.0.1:${port}`, CIRCLET_ADMIN: `http://127.0.0.1:${adminPort}` };
  const { stdout } = await run(process.execPath, [CLI, ...args], { env });
  return stdout;
}
