import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { afterAll } from 'vitest';

const START = join(import.meta.dirname, '../../cluster/bin/start.mjs');

/** Runs `circlet dev` in memory, with these further flags, for all tests of a file. Returns its URL. */
export async function devClusterForFile(...flags: readonly string[]): Promise<string> {
  const child = spawn(process.execPath, [START, '--memory', '--port', '0', ...flags], {
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  const exited = once(child, 'exit');
  afterAll(async () => {
    child.kill('SIGKILL');
    await exited;
  });
  return await new Promise((resolve, reject) => {
    let output = '';
    child.stdout.on('data', (chunk: Buffer) => {
      output += chunk.toString();
      const url = /(http:\/\/127\.0\.0\.1:\d+)\D/.exec(output)?.[1];
      if (url !== undefined) resolve(url);
    });
    child.on('exit', () => reject(new Error(`circlet dev ended before it served:\n${output}`)));
  });
}
