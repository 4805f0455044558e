import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, it } from 'vitest';
import { findProgram } from '../scripts/ensure-programs.ts';

const bench = (...args: string[]) =>
  promisify(execFile)(process.execPath, [join(import.meta.dirname, 'main.ts'), ...args]);

it('the benchmark runs every workload without an error, beside etcd where that is installed', async () => {
  const { stdout } = await bench('--keys', '200', '--operations', '600', '--rounds', '1');
  const summary = stdout.slice(stdout.indexOf('Server CPU per operation'));
  const ratio = findProgram('etcd') === undefined ? '' : String.raw` +\d+\.\d\d of etcd`;
  expect(summary.match(new RegExp(String.raw`\d (µs|ms|/s)${ratio}$`, 'gm'))).toHaveLength(11);
});

it('the benchmark refuses an unknown workload and lists the known ones', async () => {
  await expect(bench('--only', 'puts')).rejects.toThrow('is invalid. Allowed choices are put, get,');
});
