// Plain JavaScript that Node 20 runs.
import { spawn } from 'node:child_process';

const FORWARDED = ['SIGINT', 'SIGTERM', 'SIGHUP', 'SIGQUIT', 'SIGUSR1', 'SIGUSR2', 'SIGWINCH'];
/** Tells the child that its IPC channel leads to a launcher. Not CIRCLET_*: pods warn about those that they do not know. */
const MARK = '_CIRCLET_RELAUNCHED';

/**
 * Continues in another Node process, with the same standard streams, signals and exit status. `inherited` has the
 * `stdio` and further `env` for a process that needs more descriptors, which `execve` would close.
 */
export function relaunch(node, args, inherited) {
  // The process id stays. An IPC channel would not survive it. Before Node 22.21.1 and 24.10, the default environment is empty.
  if (process.execve !== undefined && process.channel === undefined && inherited === undefined)
    process.execve(node, [node, ...args], process.env);
  const env = { ...process.env, ...inherited?.env, [MARK]: '1' };
  const child = spawn(node, args, { env, stdio: [...(inherited?.stdio ?? [0, 1, 2]), 'ipc'] });
  const forward = (signal) => child.kill(signal);
  for (const signal of FORWARDED) process.on(signal, forward);
  endWithParent();
  child.once('error', (error) => {
    process.stderr.write(`circlet: cannot run ${node}: ${error.message}\n`);
    process.exit(1);
  });
  child.once('exit', (code, signal) => {
    if (signal === null) process.exit(code);
    for (const each of FORWARDED) process.off(each, forward);
    process.exitCode = 1;
    process.kill(process.pid, signal);
  });
}

/** SIGKILL cannot be forwarded, so a relaunched process stops when its launcher is gone. */
export function endWithParent() {
  if (process.env[MARK] === undefined || process.channel === undefined) return;
  delete process.env[MARK];
  process.once('disconnect', () => process.kill(process.pid, 'SIGTERM'));
  process.channel.unref();
}
