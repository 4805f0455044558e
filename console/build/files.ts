import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';

const OUTPUT_BYTES_MAX = 16 * 1024 * 1024;

/**
 * Returns the gzipped content of each of the console's files in base64, by its path below `/console/`.
 *
 * This is the version for a checkout, which `npm run build` replaces with its result. It compiles the sources
 * in a child process, so that Vite neither blocks the coordinator nor stays in its memory.
 */
export async function consoleFiles(): Promise<Readonly<Record<string, string>>> {
  const { stdout } = await promisify(execFile)(process.execPath, [join(import.meta.dirname, 'print.ts')], {
    env: { ...process.env, NODE_ENV: 'production', NODE_OPTIONS: '' },
    maxBuffer: OUTPUT_BYTES_MAX,
  });
  return JSON.parse(stdout) as Record<string, string>;
}
