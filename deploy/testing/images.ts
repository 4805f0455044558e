import { execFileSync } from 'node:child_process';
import {
  chmodSync,
  copyFileSync,
  cpSync,
  existsSync,
  globSync,
  mkdirSync,
  realpathSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { basename, dirname, join } from 'node:path';

const CERTIFICATES = '/etc/ssl/certs/ca-certificates.crt';

/** Runs buildah on some store, and returns its output. */
export type Buildah = (...args: readonly string[]) => string;

export const ROLES = ['storage', 'coordinator'] as const;

/** Builds one of Circlet's images from a checkout, with that checkout's Containerfile. */
export function buildImage(
  buildah: Buildah,
  image: { readonly checkout: string; readonly base: string; readonly role: string; readonly name: string },
): void {
  const { checkout, base, role, name } = image;
  const options = ['--layers', '--isolation=chroot', '--network=host', `--build-arg=BASE=${base}`];
  const file = join(checkout, 'deploy/images/Containerfile');
  buildah('build', ...options, `--target=${role}`, `--tag=${name}`, `--file=${file}`, checkout);
}

/** Copies a file of this machine into an image's root directory. */
export function copyInto(root: string, from: string, to = from): void {
  const path = join(root, to);
  mkdirSync(dirname(path), { recursive: true });
  copyFileSync(realpathSync(from), path);
  chmodSync(path, 0o755);
}

/**
 * Copies a library to where the image's loader finds it. The image has no `ld.so.cache`, so a library outside the
 * default directories, such as a newer compiler's `libstdc++`, goes into `/usr/lib`.
 */
export function copyLibraryInto(root: string, library: string): void {
  copyInto(root, library, /^(\/usr)?\/lib/.test(library) ? library : join('/usr/lib', basename(library)));
}

export function librariesOf(program: string): readonly string[] {
  return execFileSync('ldd', [program], { encoding: 'utf8' }).match(/\/\S+/g) ?? [];
}

/** Makes an image of a directory. `config` are options of `buildah config`. */
export function imageOf(root: string, name: string, config: readonly string[], buildah: Buildah): string {
  const container = buildah('from', 'scratch');
  buildah('copy', container, root, '/');
  buildah('config', '--env', 'PATH=/usr/bin:/bin', ...config, container);
  buildah('commit', container, name);
  buildah('rm', container);
  return name;
}

/**
 * Builds a substitute for `node:26-slim` from this machine's Node, npm, shell and their libraries, so that no
 * image registry is needed. Returns the image's name.
 */
export function baseOfThisMachine(root: string, buildah: Buildah): string {
  const copy = (from: string, to = from) => copyInto(root, from, to);
  const bundler = globSync(
    join(import.meta.dirname, '../../node_modules/@rolldown/binding-linux-*-gnu/*.node'),
  );
  const libraries = [process.execPath, '/bin/sh', '/usr/bin/env', ...bundler].flatMap(librariesOf);
  for (const library of new Set(libraries)) copyLibraryInto(root, library);
  for (const program of ['/bin/sh', '/usr/bin/env']) copy(program);
  copy(process.execPath, '/usr/bin/node');
  const npm = dirname(
    dirname(execFileSync('sh', ['-c', 'readlink -f "$(command -v npm)"'], { encoding: 'utf8' })),
  );
  cpSync(npm, join(root, 'usr/lib/npm'), { recursive: true });
  symlinkSync('../lib/npm/bin/npm-cli.js', join(root, 'usr/bin/npm'));
  if (existsSync(CERTIFICATES)) copy(CERTIFICATES);
  mkdirSync(join(root, 'tmp'));
  writeFileSync(join(root, 'etc/passwd'), 'root:x:0:0:root:/:/bin/sh\n');
  return imageOf(root, 'localhost/base', ['--env', `NODE_EXTRA_CA_CERTS=${CERTIFICATES}`], buildah);
}
