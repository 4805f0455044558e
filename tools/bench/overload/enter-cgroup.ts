import { writeFileSync } from 'node:fs';
import { join } from 'node:path';

/**
 * Preloaded into a pod by `memory-cap.ts`. It moves the process into the cgroup of its name and starts it again there, as a
 * container would: all of its memory is charged to the cgroup, and V8 sizes its heap by the limit.
 */
const { MEMORY_CAP_DIR: directory, NODE_OPTIONS: _, ...env } = process.env;
if (directory !== undefined) {
  writeFileSync(join(directory, env['CIRCLET_NAME'] ?? '', 'cgroup.procs'), `${process.pid}`);
  process.execve?.(process.execPath, [process.execPath, ...process.execArgv, ...process.argv.slice(1)], env);
}
