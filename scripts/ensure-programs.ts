import { spawnSync } from 'node:child_process';
import { accessSync, constants } from 'node:fs';
import { delimiter, join } from 'node:path';
import { findNatsServer, NATS_SERVER_MISSING } from '../cluster/src/nats-server.ts';

/** Programs that a few tests need, with their Debian packages. Without one, its tests say that they are skipped. */
const OPTIONAL = { nginx: 'nginx', promtool: 'prometheus' } as const;

/** The first one on the PATH, or in /usr/sbin, where Debian puts servers. */
export function findProgram(name: keyof typeof OPTIONAL): string | undefined {
  const folders = [...(process.env['PATH'] ?? '').split(delimiter), '/usr/sbin'];
  return folders.map((folder) => join(folder, name)).find(isExecutable);
}

/** Installs what the tests need and is missing, where that is possible (Debian, root). Throws if nats-server cannot be had. */
export function ensurePrograms(): void {
  const lacksNats = findNatsServer() === undefined;
  const names = Object.keys(OPTIONAL) as (keyof typeof OPTIONAL)[];
  const packages = [
    ...(lacksNats ? ['nats-server'] : []),
    ...names.filter((name) => findProgram(name) === undefined).map((name) => OPTIONAL[name]),
  ];
  if (packages.length === 0) return;
  const mayInstall = process.getuid?.() === 0 && spawnSync('apt-get', ['--version']).status === 0;
  if (mayInstall) install(packages);
  else if (lacksNats) throw new Error(NATS_SERVER_MISSING);
}

function install(packages: readonly string[]): void {
  process.stdout.write(`Installing what the tests need with apt-get: ${packages.join(', ')}\n`);
  const env = { ...process.env, DEBIAN_FRONTEND: 'noninteractive' };
  for (const args of [
    ['update', '-qq'],
    ['install', '-y', '-qq', '--no-install-recommends', ...packages],
  ]) {
    const { status } = spawnSync('apt-get', args, { env, stdio: ['ignore', 'ignore', 'inherit'] });
    if (status !== 0) throw new Error(`apt-get ${args[0]} failed: install ${packages.join(', ')} yourself`);
  }
}

function isExecutable(path: string): boolean {
  try {
    accessSync(path, constants.X_OK);
    return true;
  } catch {
    return false;
  }
}
