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
import { dirname, join } from 'node:path';

const CERTIFICATES = '/etc/ssl/certs/ca-certificates.crt';

/**
 * Builds a substitute for `node:26-slim` from this machine's Node, npm, shell and their libraries, so that no
 * image registry is needed. Returns the image's name.
 */
export function baseOfThisMachine(root: string, buildah: (...args: readonly string[]) => string): string {
  const copy = (from: string, to = from) => {
    const path = join(root, to);
    mkdirSync(dirname(path), { recursive: true });
    copyFileSync(realpathSync(from), path);
    chmodSync(path, 0o755);
  };
  const bundler = globSync(
    join(import.meta.dirname, '../../node_modules/@rolldown/binding-linux-*-gnu/*.node'),
  );
  const programs = [process.execPath, '/bin/sh', '/usr/bin/env', ...bundler];
  const libraries = programs.flatMap(
    (program) => execFileSync('ldd', [program], { encoding: 'utf8' }).match(/\/\S+/g) ?? [],
  );
  for (const file of ['/bin/sh', '/usr/bin/env', ...new Set(libraries)]) copy(file);
  copy(process.execPath, '/usr/bin/node');
  const npm = dirname(
    dirname(execFileSync('sh', ['-c', 'readlink -f "$(command -v npm)"'], { encoding: 'utf8' })),
  );
  cpSync(npm, join(root, 'usr/lib/npm'), { recursive: true });
  symlinkSync('../lib/npm/bin/npm-cli.js', join(root, 'usr/bin/npm'));
  if (existsSync(CERTIFICATES)) copy(CERTIFICATES);
  mkdirSync(join(root, 'tmp'));
  writeFileSync(join(root, 'etc/passwd'), 'root:x:0:0:root:/:/bin/sh\n');

  const container = buildah('from', 'scratch');
  buildah('copy', container, root, '/');
  buildah('config', '--env', 'PATH=/usr/bin:/bin', '--env', `NODE_EXTRA_CA_CERTS=${CERTIFICATES}`, container);
  buildah('commit', container, 'base');
  buildah('rm', container);
  return 'localhost/base';
}
