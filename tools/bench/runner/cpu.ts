import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { cpus } from 'node:os';

/**
 * Resource usage of processes, read from /proc (Linux only). CPU time is more stable than throughput on a
 * noisy machine.
 */
const TICK_US = 1e6 / Number(execFileSync('getconf', ['CLK_TCK'], { encoding: 'utf8' }));

/** Returns the user plus system CPU time of the processes so far, over all threads, in microseconds. */
export function cpuUs(pids: readonly number[]): number {
  return pids.reduce((sum, pid) => sum + threadCpuUs(`/proc/${pid}`), 0);
}

/** The same for one folder of /proc: that of a thread, or of a whole process. */
export function threadCpuUs(folder: string): number {
  const stat = readFileSync(`${folder}/stat`, 'utf8');
  // The process name may contain any character, so count from its end: state is the first field, utime the
  // 12th, stime the 13th.
  const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
  return (Number(fields[11]) + Number(fields[12])) * TICK_US;
}

/** The same for this process, and finer than a tick. */
export function ownCpuUs(): number {
  const { user, system } = process.cpuUsage();
  return user + system;
}

/** The same for the children of this process that have ended. */
export function childrenCpuUs(): number {
  const stat = readFileSync('/proc/self/stat', 'utf8');
  const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
  return (Number(fields[13]) + Number(fields[14])) * TICK_US;
}

export function idleMsPerCore(): number {
  const cores = cpus();
  return cores.reduce((sum, { times }) => sum + times.idle, 0) / cores.length;
}

/** Returns the peak resident memory of the process. */
export const peakMiB = (pid: number): number => statusMiB(pid, /^VmHWM:\s+(\d+)/m);
export const residentMiB = (pid: number): number => statusMiB(pid, /^VmRSS:\s+(\d+)/m);
/** The resident memory without mapped files, which processes of one program share. */
export const anonymousMiB = (pid: number): number => statusMiB(pid, /^RssAnon:\s+(\d+)/m);

function statusMiB(pid: number, field: RegExp): number {
  return Number(field.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))?.[1]) / 1024;
}

/** Returns the number of cache flushes that the machine's disks have completed. */
export function deviceFlushes(): number {
  return readFileSync('/proc/diskstats', 'utf8')
    .split('\n')
    .map((line) => line.trim().split(/\s+/))
    .filter((fields) => /^(?:[sv]d[a-z]+|nvme\d+n\d+)$/.test(fields[2] ?? ''))
    .reduce((sum, fields) => sum + Number(fields[18] ?? 0), 0);
}

/**
 * Returns the bytes that the processes have written to files and sockets, and those of their ended children.
 * The kernel's count of bytes sent to storage is of no use: it adds a whole folio for each dirtied page.
 */
export function writtenBytes(pids: readonly number[]): number {
  let bytes = 0;
  for (const pid of pids)
    bytes += Number(/^wchar: (\d+)/m.exec(readFileSync(`/proc/${pid}/io`, 'utf8'))?.[1]);
  return bytes;
}
