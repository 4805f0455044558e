import { execFileSync, spawnSync } from 'node:child_process';
import { readFileSync, renameSync, writeFileSync } from 'node:fs';
import { availableParallelism, cpus, totalmem } from 'node:os';
import { isDeepStrictEqual } from 'node:util';
import { findNatsServer, NATS_SERVER_MISSING } from '@circlet/cluster/nats-server.ts';
import { must } from '@circlet/shared/assert.ts';
import manifest from '../../../package.json' with { type: 'json' };
import { ROOT } from '../../docs/repository-files.ts';
import { etcdProgram } from '../peers/etcd-program.ts';

/** What a section was measured on. */
export interface Setup {
  readonly version: string;
  readonly commit: string;
  readonly machine: Readonly<
    Record<'cpu' | 'node' | 'nats' | 'etcd', string> & Record<'cores' | 'memoryGiB', number>
  >;
}

/** Each section by its name, with the rounds of its figures. */
export type Run = Record<string, Setup & { readonly figures: Readonly<Record<string, number[]>> }>;

/** The code whose speed is measured. */
const MEASURED = ['coordinator/src', 'storage/src', 'shared/src', 'otel/src', 'client/src', ':!*.test.ts'];

export function currentSetup(): Setup {
  const nats = findNatsServer();
  if (nats === undefined) throw new Error(NATS_SERVER_MISSING);
  const commit = outputOf('git', 'rev-parse', '--short=8', 'HEAD').trim();
  if (!isCodeOf(commit))
    throw new Error('the servers have uncommitted changes, and a run must name its commit');
  const machine = {
    cpu: cpus()[0]?.model.replaceAll(/\((?:R|TM)\)/g, '') ?? 'unknown',
    cores: availableParallelism(),
    memoryGiB: Math.round(totalmem() / 2 ** 30),
    node: process.versions.node,
    nats: versionOf(nats),
    etcd: versionOf(etcdProgram()),
  };
  return { version: manifest.version, commit, machine };
}

/** Returns whether a saved section has measured the same code on the same machine. */
export function isCurrent(saved: Setup | undefined, setup: Setup, isSameCode = isCodeOf): boolean {
  return (
    saved?.version === setup.version &&
    isDeepStrictEqual(saved.machine, setup.machine) &&
    isSameCode(saved.commit)
  );
}

export const readRun = (file: string): Run => JSON.parse(readFileSync(file, 'utf8')) as Run;

const shortened = (_: string, value: unknown) =>
  typeof value === 'number' ? Number(value.toPrecision(5)) : value;

/** An interruption leaves the old file or the new one. */
export function saveRun(file: string, run: Run): void {
  const json = JSON.stringify(run, shortened, 2).replaceAll(/\[[^\]]*\]/g, (list) =>
    list.replaceAll(/\s/g, ''),
  );
  writeFileSync(`${file}.new`, `${json}\n`);
  renameSync(`${file}.new`, file);
}

/** A commit that this clone lacks counts as other code. */
function isCodeOf(commit: string): boolean {
  return spawnSync('git', ['diff', '--quiet', commit, '--', ...MEASURED], { cwd: ROOT }).status === 0;
}

const outputOf = (program: string, ...args: readonly string[]) =>
  execFileSync(program, args, { cwd: ROOT, encoding: 'utf8' });

function versionOf(program: string): string {
  return must(/\d+\.\d+\.\d+/.exec(outputOf(program, '--version'))?.[0], `${program} prints its version`);
}
