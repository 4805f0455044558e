import { execFileSync } from 'node:child_process';
import { chmodSync, cpSync, mkdirSync, mkdtempSync, rmSync, statSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { must } from '@circlet/shared/assert.ts';
import { platformPackage } from '@circlet/shared/find-node';
import { atExit } from '@circlet/shared/testing/at-exit.ts';
import { Command, Option } from 'commander';
import manifest from '../../../package.json' with { type: 'json' };
import { ROOT } from './bundle.ts';

/** `npm run archive`: the build and a Node in one file, for machines without Node. */

/**
 * Later major versions need libatomic, which the small images of Debian, Ubuntu and Python lack. npm does not have every
 * version for every platform.
 */
const NODE_VERSIONS: Readonly<Record<string, string>> = {
  'linux-x64': '24.24.0',
  'linux-arm64': '24.24.0',
  'darwin-x64': '24.18.1',
  'darwin-arm64': '24.23.0',
};
const PLATFORMS = Object.keys(NODE_VERSIONS);

const { platform: platforms, out } = new Command('npm run archive --')
  .description('Build circlet-VERSION-PLATFORM.tar.gz')
  .addOption(
    new Option('--platform <names...>', 'where the archives run; the default is here').choices(PLATFORMS),
  )
  .option('--out <dir>', 'directory for the archives', '.')
  .parse()
  .opts<{ platform?: readonly string[]; out: string }>();

const scratch = mkdtempSync(join(tmpdir(), 'circlet-archive-'));
atExit(() => rmSync(scratch, { recursive: true }));
mkdirSync(out, { recursive: true });
run(process.execPath, join(import.meta.dirname, 'main.ts'));
for (const platform of new Set(platforms ?? [`${process.platform}-${process.arch}`])) {
  const file = writeArchive(platform);
  process.stdout.write(`${file} (${(statSync(file).size / 1e6).toFixed(0)} MB)\n`);
}

function writeArchive(platform: string): string {
  const name = `circlet-${manifest.version}-${platform}`;
  const folder = join(scratch, name);
  for (const path of ['LICENSE', 'dist']) cpSync(join(ROOT, path), join(folder, path), { recursive: true });
  cpSync(join(import.meta.dirname, 'circlet.sh'), join(folder, 'circlet'));
  chmodSync(join(folder, 'circlet'), 0o755);
  addNode(platform, join(folder, 'node'));
  // The files are readable by all users and carry no user id of the build machine.
  run('chmod', '-R', 'u+w,a+rX,go-w', folder);
  const file = resolve(out, `${name}.tar.gz`);
  run('tar', '-czf', file, '--owner=0', '--group=0', '--numeric-owner', '-C', scratch, name);
  return file;
}

/** Unlike `npm install`, `npm pack` fetches the package of any platform. */
function addNode(platform: string, folder: string): void {
  const name = platformPackage(platform);
  const version = must(NODE_VERSIONS[platform], `a Node for ${platform}: choose another with --platform`);
  process.stderr.write(`adding ${name}@${version}\n`);
  run('npm', 'pack', '--loglevel=error', '--pack-destination', scratch, `${name}@${version}`);
  mkdirSync(folder);
  const tarball = join(scratch, `${name}-${version}.tgz`);
  run('tar', '-xzf', tarball, '-C', folder, '--strip-components=1', 'package/bin/node', 'package/LICENSE');
}

function run(program: string, ...args: readonly string[]): void {
  execFileSync(program, args, { cwd: ROOT, stdio: ['ignore', 'ignore', 'inherit'] });
}
