import { execFileSync, spawnSync } from 'node:child_process';
import { accessSync, constants, mkdirSync, rmSync, symlinkSync } from 'node:fs';
import { delimiter, join } from 'node:path';

/** The package that has a program. conda-forge has those that Debian lacks, or has only in an old version. */
interface Source {
  readonly debian?: string;
  readonly conda?: string;
  /** For a version that neither has. The program's name has the version too, so no other on the PATH stands in. */
  readonly npm?: { readonly spec: string; readonly bin: string };
  /** For a program that neither has. */
  readonly go?: { readonly module: string; readonly main: string };
}

const FOR_CI = {
  'nats-server': { debian: 'nats-server' },
  nginx: { debian: 'nginx' },
  promtool: { debian: 'prometheus' },
  chromium: { debian: 'chromium' },
  strace: { debian: 'strace' },
  deno: { conda: 'deno' },
  // The oldest that the manual allows.
  'bun-1.5.0': { npm: { spec: 'bun@1.5.0', bin: 'bun' } },
  // Only for its BoringSSL (cli/testing/boringssl.ts).
  'bun-1.3.11': { npm: { spec: 'bun@1.3.11', bin: 'bun' } },
  caddy: { conda: 'caddy' },
  kubectl: { conda: 'kubernetes-client=1.34' },
};
/** Installed with `--all`. */
const FOR_VERIFY = {
  ip: { debian: 'iproute2' },
  iptables: { debian: 'iptables' },
  buildah: { debian: 'buildah' },
  podman: { debian: 'podman' },
  runc: { debian: 'runc' },
  bsdtar: { debian: 'libarchive-tools' },
  jq: { debian: 'jq' },
  'redis-server': { debian: 'redis-server' },
  etcd: { debian: 'etcd-server' },
  etcdctl: { debian: 'etcd-client' },
  'kube-apiserver': { conda: 'kubernetes-server=1.34' },
  weed: { conda: 'seaweedfs' },
  actionlint: { conda: 'actionlint' },
  // The last release that is a Go module, whose path has no /v2. The name has the version, so a change rebuilds it.
  'jaeger-2.13.0': { go: { module: 'github.com/jaegertracing/jaeger@v1.76.0', main: './cmd/jaeger' } },
};
const CONDA_PREFIX = join(import.meta.dirname, '../../.tools');

type Program = keyof typeof FOR_CI | keyof typeof FOR_VERIFY;

/** The PATH, then /usr/sbin (where Debian puts servers), then the programs that this script installed. */
export const SEARCH_PATH: string = [process.env['PATH'], '/usr/sbin', join(CONDA_PREFIX, 'bin')].join(
  delimiter,
);

export function findProgram(name: Program): string | undefined {
  return SEARCH_PATH.split(delimiter)
    .map((folder) => join(folder, name))
    .find(isExecutable);
}

/** Installs what is missing, with apt-get (as root), micromamba, npm and Go, and fails if a program is still missing. */
function ensurePrograms(programs: Readonly<Record<string, Source>>): void {
  const missing = (): string[] => Object.keys(programs).filter(isMissing);
  const debian = missing().flatMap((name) => programs[name]?.debian ?? []);
  if (debian.length > 0 && process.getuid?.() === 0 && has('apt-get')) {
    install('apt-get', 'update', '-qq');
    install('apt-get', 'install', '-y', '-qq', '--no-install-recommends', ...debian);
  }
  const conda = missing().flatMap((name) => programs[name]?.conda ?? []);
  if (conda.length > 0 && has('micromamba')) {
    // Other tools keep files in this folder too, so "micromamba create" would refuse or empty it.
    mkdirSync(join(CONDA_PREFIX, 'conda-meta'), { recursive: true });
    install('micromamba', 'install', '-y', '-q', '-p', CONDA_PREFIX, '-c', 'conda-forge', ...conda);
  }
  for (const name of missing()) {
    const { npm, go } = programs[name] ?? {};
    if (npm !== undefined) installWithNpm(name, npm);
    if (go !== undefined && has('go', 'version')) buildWithGo(name, go);
  }
  if (missing().length === 0) return;
  process.stderr.write(
    `These programs are missing: ${missing().join(', ')}. Install them, or run this as root with apt-get, micromamba and Go.\n`,
  );
  process.exitCode = 1;
}

function installWithNpm(name: string, { spec, bin }: NonNullable<Source['npm']>): void {
  install('npm', 'install', '--no-audit', '--no-fund', '--prefix', join(CONDA_PREFIX, name), spec);
  const link = join(CONDA_PREFIX, 'bin', name);
  mkdirSync(join(CONDA_PREFIX, 'bin'), { recursive: true });
  // A link outlives the folder that it points to.
  rmSync(link, { force: true });
  symlinkSync(join('..', name, 'node_modules/.bin', bin), link);
}

/** Builds in the module's own folder, because `go install` refuses a module that has a `replace`. */
function buildWithGo(name: string, { module, main }: NonNullable<Source['go']>): void {
  const download = execFileSync('go', ['mod', 'download', '-json', module], { encoding: 'utf8' });
  const { Dir } = JSON.parse(download) as { readonly Dir: string };
  // Only tests run the program, so it needs no optimisation or debugging data, which take long to make.
  const flags = ['-gcflags=all=-N -l -dwarf=false', '-ldflags=-s -w'];
  install('go', 'build', '-C', Dir, '-o', join(CONDA_PREFIX, 'bin', name), ...flags, main);
}

function isMissing(name: string): boolean {
  return findProgram(name as Program) === undefined;
}

function has(command: string, probe = '--version'): boolean {
  return spawnSync(command, [probe]).status === 0;
}

function install(command: string, ...args: readonly string[]): void {
  process.stdout.write(`${command} ${args.join(' ')}\n`);
  const env = { ...process.env, DEBIAN_FRONTEND: 'noninteractive', CGO_ENABLED: '0' };
  const { status } = spawnSync(command, args, { env, stdio: ['ignore', 'ignore', 'inherit'] });
  if (status !== 0) throw new Error(`${command} ${args[0]} failed`);
}

function isExecutable(path: string): boolean {
  try {
    accessSync(path, constants.X_OK);
    return true;
  } catch {
    return false;
  }
}

if (import.meta.main) ensurePrograms(process.argv.includes('--all') ? { ...FOR_CI, ...FOR_VERIFY } : FOR_CI);
