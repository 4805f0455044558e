import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { afterAll, onTestFinished } from 'vitest';

const START = join(import.meta.dirname, '../../cluster/bin/start.mjs');

export interface DevCluster {
  readonly url: string;
  kill(): Promise<void>;
}

/** Runs `circlet dev` in memory, with these further flags, for all tests of a file. Returns its URL. */
export async function devClusterForFile(...flags: readonly string[]): Promise<string> {
  return (await start(['--port', '0', ...flags], afterAll)).url;
}

/** The same for one test, which can restart the cluster by naming the port of one that it has killed. */
export function devClusterForTest(port = '0'): Promise<DevCluster> {
  return start(['--port', port], onTestFinished);
}

async function start(
  flags: readonly string[],
  atEnd: (kill: () => Promise<void>) => void,
): Promise<DevCluster> {
  const child = spawn(process.execPath, [START, '--memory', ...flags], {
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  const exited = once(child, 'exit');
  const kill = async (): Promise<void> => {
    child.kill('SIGKILL');
    await exited;
  };
  atEnd(kill);
  return await new Promise((resolve, reject) => {
    let output = '';
    child.stdout.on('data', (chunk: Buffer) => {
      output += chunk.toString();
      const url = /(http:\/\/127\.0\.0\.1:\d+)\D/.exec(output)?.[1];
      if (url !== undefined) resolve({ url, kill });
    });
    child.on('exit', () => reject(new Error(`circlet dev ended before it served:\n${output}`)));
  });
}
