import { writeFileSync } from 'node:fs';
import { join } from 'node:path';

/**
 * Preloaded into a pod by `memory-cap.ts`. Moves the process into the pod's cgroup and re-executes it there.
 * As in a container, all of its memory is then charged to the cgroup, and V8 sizes its heap by the limit.
 */
const { MEMORY_CAP_DIR: directory, NODE_OPTIONS: _, ...env } = process.env;
if (directory !== undefined) {
  writeFileSync(join(directory, env['CIRCLET_NAME'] ?? '', 'cgroup.procs'), `${process.pid}`);
  process.execve?.(process.execPath, [process.execPath, ...process.execArgv, ...process.argv.slice(1)], env);
}
